package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/ethereum/go-ethereum/common"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

// These errors have the same text as op-node's, because op-conductor matches the first two by text
// (op-node/rollup/driver).
var (
	errAlreadyRunning = errors.New("sequencer already running")
	errNotRunning     = errors.New("sequencer not running")
	errHashMismatch   = errors.New("block hash does not match")
)

// fault is a way in which the simulated op-node fails.
type fault string

const (
	noFault fault = "none"
	// crashed stops the sequencer, and closes every connection without a response.
	crashed fault = "crashed"
	// isolated reports no peers of op-node.
	isolated fault = "isolated"
	// clientIsolated reports no peers of the execution client.
	clientIsolated fault = "client-isolated"
	// builderDown makes rollup-boost report that only its fallback builds blocks.
	builderDown fault = "builder-down"
)

// healthyPeerCount exceeds the minimum that any deployment requires.
const healthyPeerCount = 200

// sequencer is the shared state of the simulated op-node and execution client.
type sequencer struct {
	mu        sync.Mutex
	head      block
	active    bool
	isHalted  bool
	fault     fault
	blockTime time.Duration
	start     time.Time
	events    *eventLog
	// headAge is the number of seconds by which the reported head is behind the clock. It may be
	// negative.
	headAge int64
}

// newSequencer returns a stopped sequencer. The mode, which is the value of --head, selects its
// head relative to the seeded block.
func newSequencer(seeded *eth.ExecutionPayloadEnvelope, mode string, blockTime time.Duration) (*sequencer, error) {
	head, err := blockFromEnvelope(seeded)
	if err != nil {
		return nil, err
	}
	s := &sequencer{head: head, fault: noFault, blockTime: blockTime, start: time.Now(), events: newEventLog(os.Stdout)}
	switch mode {
	case "seeded":
	case "still":
		s.isHalted = true
	case "parent":
		s.head = head.parent()
	case "child":
		s.head = head.child()
	default:
		return nil, fmt.Errorf("expected the head seeded, parent, child or still, found %q", mode)
	}
	return s, nil
}

func (s *sequencer) isActive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.active
}

// setFault implements stub_setFault, which replaces the current fault.
func (s *sequencer) setFault(f fault) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch f {
	case noFault, isolated, clientIsolated, builderDown:
	case crashed:
		s.active = false
	default:
		return fmt.Errorf("unknown fault %q", f)
	}
	s.fault = f
	s.events.record("fault:"+string(f), nil)
	return nil
}

func (s *sequencer) hasFault(f fault) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fault == f
}

// setHeadAge implements stub_setHeadAge.
func (s *sequencer) setHeadAge(seconds int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.headAge = seconds
	s.events.record("head-age", jsonObject{"seconds": seconds})
}

// peerCount returns the number of peers of the program that the fault isolation cuts off.
func (s *sequencer) peerCount(isolation fault) int {
	if s.hasFault(isolation) {
		return 0
	}
	return healthyPeerCount
}

// startSequencer implements admin_startSequencer, which succeeds only for the hash of the head.
func (s *sequencer) startSequencer(hash common.Hash) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	switch {
	case s.active:
		err = errAlreadyRunning
	case hash != s.head.ref.Hash:
		err = errHashMismatch
	default:
		s.active = true
	}
	s.events.record("admin_startSequencer",
		jsonObject{"hash": hash, "head": s.head.ref, "result": describeResult(err)})
	return err
}

// stopSequencer implements admin_stopSequencer, and returns the hash of the head.
func (s *sequencer) stopSequencer() (common.Hash, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if !s.active {
		err = errNotRunning
	}
	s.active = false
	s.events.record("admin_stopSequencer", jsonObject{"head": s.head.ref, "result": describeResult(err)})
	return s.head.ref.Hash, err
}

// postUnsafePayload implements admin_postUnsafePayload. As in op-node, a child of the head becomes
// the new head.
func (s *sequencer) postUnsafePayload(envelope *eth.ExecutionPayloadEnvelope) error {
	posted, err := blockFromEnvelope(envelope)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && posted.ref.ParentHash == s.head.ref.Hash {
		s.head = posted
	}
	s.events.record("admin_postUnsafePayload",
		jsonObject{"block": posted.ref, "head": s.head.ref, "result": describeResult(err)})
	return err
}

// syncStatus implements optimism_syncStatus. Unless the chain is halted, the reported number and
// time advance although the head does not. op-conductor considers a sequencer unhealthy if the time
// is old, and up to v1.9 also if the number does not grow.
func (s *sequencer) syncStatus() eth.SyncStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	l2 := eth.L2BlockRef{
		Hash:       s.head.ref.Hash,
		Number:     s.head.ref.Number,
		ParentHash: s.head.ref.ParentHash,
		Time:       s.head.ref.Time,
	}
	if !s.isHalted {
		l2.Number += uint64(time.Since(s.start) / s.blockTime)
		l2.Time = uint64(max(time.Now().Unix()-s.headAge, 0))
	}
	l1 := eth.L1BlockRef{Hash: common.Hash{1}, Number: 1, Time: l2.Time}
	l2.L1Origin = l1.ID()
	return eth.SyncStatus{
		CurrentL1: l1, CurrentL1Finalized: l1, HeadL1: l1, SafeL1: l1, FinalizedL1: l1,
		UnsafeL2: l2, SafeL2: l2, FinalizedL2: l2, PendingSafeL2: l2, CrossUnsafeL2: l2, LocalSafeL2: l2,
	}
}

// latestBlock returns the header of the head, for any requested block. op-conductor v1.9 trusts the
// hash field, and v1.19 computes the hash from the header.
func (s *sequencer) latestBlock() (jsonObject, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events.record("eth_getBlockByNumber", jsonObject{"head": s.head.ref})
	encoded, err := s.head.header.MarshalJSON()
	if err != nil {
		return nil, err
	}
	var response jsonObject
	if err := json.Unmarshal(encoded, &response); err != nil {
		return nil, err
	}
	response["hash"] = s.head.ref.Hash
	return response, nil
}

// describeResult returns the text of err, or "ok" if err is nil.
func describeResult(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ok"
}
