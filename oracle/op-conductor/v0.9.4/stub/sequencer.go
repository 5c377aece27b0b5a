package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/common/hexutil"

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
	// conductorDisabled reports that op-node was started without --conductor.enabled.
	conductorDisabled fault = "conductor-disabled"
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
	failures  failures
	readings  readings
	// subscriber is the lasting client of op-conductor's relay.
	subscriber subscriber
	// maxDASize holds the parameters of the last call of miner_setMaxDASize.
	maxDASize [2]hexutil.Big
}

// readings are the values that op-conductor's health check compares with its settings.
type readings struct {
	// HeadAge is the number of seconds by which the unsafe head is behind the clock. It may be
	// negative.
	HeadAge int64
	// SafeHeadLag is the number of seconds by which the safe head is behind the unsafe head.
	SafeHeadLag uint64
	Peers       int
	ClientPeers int
	// BuilderStatus is the HTTP status of rollup-boost's health check.
	BuilderStatus int
	// IsBuilderHanging withholds the response to that health check.
	IsBuilderHanging bool
}

// newSequencer returns a stopped sequencer. The mode, which is the value of --head, selects its
// head relative to the seeded block.
func newSequencer(seeded *eth.ExecutionPayloadEnvelope, mode string, blockTime time.Duration) (*sequencer, error) {
	head, err := blockFromEnvelope(seeded)
	if err != nil {
		return nil, err
	}
	s := &sequencer{head: head, fault: noFault, blockTime: blockTime, start: time.Now(), events: newEventLog(os.Stdout)}
	s.readings = readings{Peers: healthyPeerCount, ClientPeers: healthyPeerCount, BuilderStatus: http.StatusOK}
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
	case noFault, isolated, clientIsolated, builderDown, conductorDisabled:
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
	s.readings.HeadAge = seconds
	s.events.record("head-age", jsonObject{"seconds": seconds})
}

// setReadings implements stub_setReadings.
func (s *sequencer) setReadings(r readings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readings = r
	s.events.record("readings", jsonObject{"readings": r})
}

// currentReadings returns the readings, as the current fault changes them.
func (s *sequencer) currentReadings() readings {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.readings
	switch s.fault {
	case isolated:
		r.Peers = 0
	case clientIsolated:
		r.ClientPeers = 0
	case builderDown:
		r.BuilderStatus = http.StatusPartialContent
	}
	return r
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

// describeResult returns the text of err, or "ok" if err is nil.
func describeResult(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ok"
}
