package main

import (
	"github.com/ethereum/go-ethereum/common"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

// Each of these types implements one JSON-RPC namespace that op-conductor calls. go-ethereum's
// server derives the names of the RPC methods from the names of the Go methods.
type (
	adminAPI    struct{ s *sequencer }
	optimismAPI struct{ s *sequencer }
	ethAPI      struct{ s *sequencer }
	p2pAPI      struct{ s *sequencer }
)

// stubAPI implements the namespace through which a test injects faults.
type stubAPI struct{ s *sequencer }

func (a stubAPI) SetFault(f fault) error { return a.s.setFault(f) }

func (a adminAPI) ConductorEnabled() bool                          { return true }
func (a adminAPI) SequencerActive() bool                           { return a.s.isActive() }
func (a adminAPI) StartSequencer(hash common.Hash) error           { return a.s.startSequencer(hash) }
func (a adminAPI) StopSequencer() (common.Hash, error)             { return a.s.stopSequencer() }
func (o optimismAPI) SyncStatus() eth.SyncStatus                   { return o.s.syncStatus() }
func (p p2pAPI) PeerStats() jsonObject                             { return jsonObject{"connected": p.s.peerCount()} }
func (e ethAPI) GetBlockByNumber(string, bool) (jsonObject, error) { return e.s.latestBlock() }

func (a adminAPI) PostUnsafePayload(envelope *eth.ExecutionPayloadEnvelope) error {
	return a.s.postUnsafePayload(envelope)
}
