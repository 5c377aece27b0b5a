package main

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/common/hexutil"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

// Each of these types implements one JSON-RPC namespace that op-conductor calls. go-ethereum's
// server derives the names of the RPC methods from the names of the Go methods.
type (
	adminAPI    struct{ s *sequencer }
	optimismAPI struct{ s *sequencer }
	ethAPI      struct{ s *sequencer }
	p2pAPI      struct{ s *sequencer }
	netAPI      struct{ s *sequencer }
	minerAPI    struct{}
)

// stubAPI implements the namespace through which a test injects faults and probes the network.
type stubAPI struct{ s *sequencer }

// chainID is the id in the minimal rollup configuration, ../../rollup.json.
const chainID = 901

func (a stubAPI) SetFault(f fault) error   { return a.s.setFault(f) }
func (a stubAPI) SetHeadAge(seconds int64) { a.s.setHeadAge(seconds) }

// Dial fails unless the stub can open a TCP connection to address.
func (stubAPI) Dial(address string) error {
	connection, err := net.DialTimeout("tcp", address, 3*time.Second)
	if err != nil {
		return err
	}
	return connection.Close()
}

func (a adminAPI) ConductorEnabled() bool                          { return true }
func (a adminAPI) SequencerActive() bool                           { return a.s.isActive() }
func (a adminAPI) StartSequencer(hash common.Hash) error           { return a.s.startSequencer(hash) }
func (a adminAPI) StopSequencer() (common.Hash, error)             { return a.s.stopSequencer() }
func (o optimismAPI) SyncStatus() eth.SyncStatus                   { return o.s.syncStatus() }
func (p p2pAPI) PeerStats() jsonObject                             { return jsonObject{"connected": p.s.peerCount(isolated)} }
func (e ethAPI) GetBlockByNumber(string, bool) (jsonObject, error) { return e.s.latestBlock() }

func (a adminAPI) PostUnsafePayload(envelope *eth.ExecutionPayloadEnvelope) error {
	return a.s.postUnsafePayload(envelope)
}

// Peers returns one empty entry for each peer of the execution client.
func (a adminAPI) Peers() []struct{} { return make([]struct{}, a.s.peerCount(clientIsolated)) }

func (n netAPI) PeerCount() hexutil.Uint64 { return hexutil.Uint64(n.s.peerCount(clientIsolated)) }

func (minerAPI) SetMaxDASize(_, _ hexutil.Big) bool { return true }

// OutputAtBlock returns the head under the requested number, like the growing chain of SyncStatus.
// Stubs share no blocks, so only a number that no chain reaches gets op-node's error.
func (o optimismAPI) OutputAtBlock(number hexutil.Uint64) (eth.OutputResponse, error) {
	const absentBlock = 1 << 40
	if number >= absentBlock {
		return eth.OutputResponse{}, errors.New("failed to get L2 block ref with sync status: not found")
	}
	status := o.s.syncStatus()
	block := status.UnsafeL2
	block.Number = uint64(number)
	return eth.OutputResponse{BlockRef: block, Status: &status}, nil
}

func (o optimismAPI) RollupConfig() jsonObject {
	return jsonObject{"l2_chain_id": chainID, "block_time": int(o.s.blockTime.Seconds())}
}

// serveBuilderHealth implements rollup-boost's health check, which reports through the HTTP status.
// (op-conductor/client RollupBoostClient)
func (s *sequencer) serveBuilderHealth(w http.ResponseWriter, _ *http.Request) {
	if s.hasFault(builderDown) {
		w.WriteHeader(http.StatusPartialContent)
	}
}

// serveBuilderHealthAsJSON implements the newer form of that check.
// (op-conductor/client RollupBoostNextClient)
func (s *sequencer) serveBuilderHealthAsJSON(w http.ResponseWriter, _ *http.Request) {
	health := "Healthy"
	if s.hasFault(builderDown) {
		health = "PartialContent"
	}
	_ = json.NewEncoder(w).Encode(jsonObject{"rollup_boost_health": health})
}
