// This file holds the HTTP interface through which tests control a running node.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

// futureTimeout limits how long a request waits for Raft to accept an operation.
const futureTimeout = 5 * time.Second

// endpoint handles the body of a request, and returns the value to send as JSON.
type endpoint func(body json.RawMessage) (any, error)

// serveHTTP starts the HTTP interface in the background, and emits its address as an event.
func (n *node) serveHTTP(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	for pattern, handle := range map[string]endpoint{
		"POST /apply":        n.handleApply,
		"POST /barrier":      n.handleBarrier,
		"POST /snapshot":     n.handleSnapshot,
		"POST /transfer":     n.handleTransfer,
		"POST /add":          n.handleAdd,
		"POST /remove":       n.handleRemove,
		"GET /configuration": n.handleConfiguration,
		"GET /stats":         n.handleStats,
		"GET /fsm":           n.handleFSM,
	} {
		mux.HandleFunc(pattern, jsonHandler(handle))
	}
	n.eventLog.emit("http", jsonObject{"address": listener.Addr().String()})
	go func() {
		if err := http.Serve(listener, mux); err != nil {
			fmt.Fprintln(os.Stderr, "oracle:", err)
		}
	}()
	return nil
}

// jsonHandler adapts an endpoint to HTTP. An error becomes status 409 with the body {"error": ...}.
func jsonHandler(handle endpoint) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		var value any
		if err == nil {
			value, err = handle(body)
		}
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			w.WriteHeader(http.StatusConflict)
			value = jsonObject{"error": err.Error()}
		}
		_ = printJSON(w, value)
	}
}

// decodeRequest decodes body into request. An empty body leaves the defaults in request unchanged.
func decodeRequest(body json.RawMessage, request any) error {
	if len(body) == 0 {
		return nil
	}
	return json.Unmarshal(body, request)
}

// handleApply commits commands and returns the index of the last one. The body is {"data": HEX}, or
// {"len", "seed", "count"} for pseudorandom commands from consecutive seeds.
func (n *node) handleApply(body json.RawMessage) (any, error) {
	request := struct {
		Data  hexBytes `json:"data"`
		Len   int      `json:"len"`
		Seed  uint64   `json:"seed"`
		Count int      `json:"count"`
	}{Count: 1}
	if err := decodeRequest(body, &request); err != nil {
		return nil, err
	}
	var last raft.ApplyFuture
	for i := range request.Count {
		data := []byte(request.Data)
		if data == nil {
			data = streamBytes(request.Seed+uint64(i), request.Len)
		}
		last = n.raft.Apply(data, futureTimeout)
	}
	if last == nil {
		return nil, errors.New("expected a count of at least 1")
	}
	if err := last.Error(); err != nil {
		return nil, err
	}
	return jsonObject{"index": last.Index()}, nil
}

// handleBarrier waits until all earlier entries have been applied.
func (n *node) handleBarrier(json.RawMessage) (any, error) {
	return jsonObject{}, n.raft.Barrier(futureTimeout).Error()
}

// handleSnapshot takes a snapshot.
func (n *node) handleSnapshot(json.RawMessage) (any, error) {
	return jsonObject{}, n.raft.Snapshot().Error()
}

// peerRequest is the body of a request that refers to another server.
type peerRequest struct {
	ID       raft.ServerID      `json:"id"`
	Address  raft.ServerAddress `json:"address"`
	Nonvoter bool               `json:"nonvoter"`
}

// handleTransfer transfers leadership to the named server, or to one that Raft chooses.
func (n *node) handleTransfer(body json.RawMessage) (any, error) {
	var to peerRequest
	if err := decodeRequest(body, &to); err != nil {
		return nil, err
	}
	if to.ID == "" {
		return jsonObject{}, n.raft.LeadershipTransfer().Error()
	}
	return jsonObject{}, n.raft.LeadershipTransferToServer(to.ID, to.Address).Error()
}

// handleAdd adds a voter or a nonvoter.
func (n *node) handleAdd(body json.RawMessage) (any, error) {
	var peer peerRequest
	if err := decodeRequest(body, &peer); err != nil {
		return nil, err
	}
	if peer.Nonvoter {
		return jsonObject{}, n.raft.AddNonvoter(peer.ID, peer.Address, 0, futureTimeout).Error()
	}
	return jsonObject{}, n.raft.AddVoter(peer.ID, peer.Address, 0, futureTimeout).Error()
}

// handleRemove removes a server from the configuration.
func (n *node) handleRemove(body json.RawMessage) (any, error) {
	var peer peerRequest
	if err := decodeRequest(body, &peer); err != nil {
		return nil, err
	}
	return jsonObject{}, n.raft.RemoveServer(peer.ID, 0, futureTimeout).Error()
}

// handleConfiguration returns the latest configuration.
func (n *node) handleConfiguration(json.RawMessage) (any, error) {
	future := n.raft.GetConfiguration()
	return fromRaftConfiguration(future.Configuration()), future.Error()
}

// handleFSM returns the state of the state machine.
func (n *node) handleFSM(json.RawMessage) (any, error) { return n.fsm.current(), nil }

// handleStats returns Raft's statistics.
func (n *node) handleStats(json.RawMessage) (any, error) { return n.raft.Stats(), nil }
