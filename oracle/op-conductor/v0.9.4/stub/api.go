package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/common/hexutil"
	"github.com/ethereum/go-ethereum/rpc"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

// program is a part of the stub that has its own JSON-RPC methods.
type program int

const (
	opNode program = iota
	executionClient
	// testControl lets a test inject faults and probe the network.
	testControl
)

// maxMetricsLen is far more than the metrics of any release.
const maxMetricsLen = 4 << 20

// hangPollInterval is the time after which a withheld response notices the end of the fault.
const hangPollInterval = 100 * time.Millisecond

// Each of these types implements one JSON-RPC namespace of one program. go-ethereum's server derives
// the names of the RPC methods from the names of the Go methods.
type (
	adminAPI       struct{ s *sequencer }
	optimismAPI    struct{ s *sequencer }
	p2pAPI         struct{ s *sequencer }
	clientAdminAPI struct{ s *sequencer }
	ethAPI         struct{ s *sequencer }
	netAPI         struct{ s *sequencer }
	minerAPI       struct{ s *sequencer }
	stubAPI        struct{ s *sequencer }
)

// rpcServer returns a server with the methods of the given programs.
func (s *sequencer) rpcServer(programs ...program) (*rpc.Server, error) {
	namespaces := map[program]map[string]any{
		opNode:          {"admin": adminAPI{s}, "optimism": optimismAPI{s}, "opp2p": p2pAPI{s}},
		executionClient: {"admin": clientAdminAPI{s}, "eth": ethAPI{s}, "net": netAPI{s}, "miner": minerAPI{s}},
		testControl:     {"stub": stubAPI{s}},
	}
	server := rpc.NewServer()
	for _, p := range programs {
		for namespace, api := range namespaces[p] {
			if err := server.RegisterName(namespace, api); err != nil {
				return nil, err
			}
		}
	}
	return server, nil
}

func (a stubAPI) SetFault(f fault) error   { return a.s.setFault(f) }
func (a stubAPI) SetHeadAge(seconds int64) { a.s.setHeadAge(seconds) }
func (a stubAPI) SetReadings(r readings)   { a.s.setReadings(r) }

// FailCalls replaces the failure of a method. A count of 0 ends it.
func (a stubAPI) FailCalls(method string, f failure) { a.s.failures.set(method, f) }

// MaxDASize returns the parameters of the last call of miner_setMaxDASize.
func (a stubAPI) MaxDASize() [2]hexutil.Big {
	a.s.mu.Lock()
	defer a.s.mu.Unlock()
	return a.s.maxDASize
}

// Dial fails unless the stub can open a TCP connection to address.
func (stubAPI) Dial(address string) error {
	connection, err := net.DialTimeout("tcp", address, 3*time.Second)
	if err != nil {
		return err
	}
	return connection.Close()
}

// ReadMetrics returns the Prometheus metrics at address, whose port need not be published.
func (stubAPI) ReadMetrics(address string) (string, error) {
	// The transport uses no proxy, and keeps no connection to a server that may restart.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	response, err := client.Get((&url.URL{Scheme: "http", Host: address, Path: "/metrics"}).String())
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("HTTP status %s", response.Status)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxMetricsLen))
	return string(text), err
}

func (stubAPI) ReadFlashblocks(address string) (bool, error) { return readFlashblocks(address) }
func (stubAPI) EndedStreams() int64                          { return endedStreamCount.Load() }

// StartSubscriber starts a lasting client of the WebSocket port at address, and returns at once.
func (a stubAPI) StartSubscriber(address string) { go a.s.subscriber.run(address) }
func (a stubAPI) Subscriptions() []subscription  { return a.s.subscriber.list() }

func (a adminAPI) ConductorEnabled() bool                { return !a.s.hasFault(conductorDisabled) }
func (a adminAPI) SequencerActive() bool                 { return a.s.isActive() }
func (a adminAPI) StartSequencer(hash common.Hash) error { return a.s.startSequencer(hash) }
func (a adminAPI) StopSequencer() (common.Hash, error)   { return a.s.stopSequencer() }

func (a adminAPI) PostUnsafePayload(envelope *eth.ExecutionPayloadEnvelope) error {
	return a.s.postUnsafePayload(envelope)
}

func (o optimismAPI) SyncStatus() eth.SyncStatus { return o.s.syncStatus() }
func (o optimismAPI) RollupConfig() jsonObject   { return o.s.rollupConfig() }

func (o optimismAPI) OutputAtBlock(number hexutil.Uint64) (eth.OutputResponse, error) {
	return o.s.outputAtBlock(uint64(number))
}

// PeerStats reports more known peers than connected ones, as op-node does.
func (p p2pAPI) PeerStats() jsonObject {
	connected := p.s.currentReadings().Peers
	return jsonObject{"connected": connected, "known": connected + healthyPeerCount}
}

func (e ethAPI) GetBlockByNumber(number rpc.BlockNumber, hasFullTxs bool) (jsonObject, error) {
	return e.s.blockByNumber(number, hasFullTxs)
}

// Peers returns one empty entry for each peer of the execution client.
func (a clientAdminAPI) Peers() []struct{} {
	return make([]struct{}, a.s.currentReadings().ClientPeers)
}

func (n netAPI) PeerCount() hexutil.Uint64 { return hexutil.Uint64(n.s.currentReadings().ClientPeers) }

func (m minerAPI) SetMaxDASize(maxTxSize, maxBlockSize hexutil.Big) bool {
	m.s.mu.Lock()
	defer m.s.mu.Unlock()
	m.s.maxDASize = [2]hexutil.Big{maxTxSize, maxBlockSize}
	return true
}

// builderStatus returns the status of rollup-boost's health check, and records each unhealthy one. While rollup-boost
// hangs, it waits until the client gives up.
func (s *sequencer) builderStatus(request *http.Request) int {
	for s.currentReadings().IsBuilderHanging && request.Context().Err() == nil {
		time.Sleep(hangPollInterval)
	}
	status := s.currentReadings().BuilderStatus
	if status != http.StatusOK {
		s.events.record("builder-unhealthy", jsonObject{"status": status})
	}
	return status
}

// serveBuilderHealth implements rollup-boost's health check, which reports through the HTTP status.
// (op-conductor/client RollupBoostClient)
func (s *sequencer) serveBuilderHealth(w http.ResponseWriter, r *http.Request) {
	w.WriteHeader(s.builderStatus(r))
}

// serveBuilderHealthAsJSON implements the newer form of that check.
// (op-conductor/client RollupBoostNextClient)
func (s *sequencer) serveBuilderHealthAsJSON(w http.ResponseWriter, r *http.Request) {
	names := map[int]string{
		http.StatusOK:                 "Healthy",
		http.StatusPartialContent:     "PartialContent",
		http.StatusServiceUnavailable: "ServiceUnavailable",
	}
	_ = json.NewEncoder(w).Encode(jsonObject{"rollup_boost_health": names[s.builderStatus(r)]})
}
