// This file holds the state machine of the node subcommand.

package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// fsm is a state machine that records the count, a rolling hash and the last of the applied
// commands.
type fsm struct {
	eventLog                *eventLog
	snapshotOnlyLastCommand bool // selects op-conductor's snapshot format
	mu                      sync.Mutex
	state                   fsmState
}

// fsmState is the state of an fsm, and the content of its snapshots. Sum is the SHA-256 of the
// previous Sum and the command, so equal sums imply equal sequences of commands.
type fsmState struct {
	Count uint64   `json:"count"`
	Sum   hexBytes `json:"sha256"`
	Last  hexBytes `json:"last"`
}

// add updates the state with one command.
func (s *fsmState) add(command []byte) {
	sum := sha256.Sum256(append(append([]byte{}, s.Sum...), command...))
	s.Count++
	s.Sum = sum[:]
	s.Last = append([]byte{}, command...)
}

// current returns the state under the lock.
func (f *fsm) current() fsmState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

// Apply implements raft.FSM.
func (f *fsm) Apply(log *raft.Log) interface{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.add(log.Data)
	f.eventLog.emit("applied", jsonObject{
		"index": log.Index, "term": log.Term, "len": len(log.Data), "sha256": sha256Hex(log.Data),
		"count": f.state.Count, "rolling_sha256": f.state.Sum,
	})
	return nil
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	state := f.current()
	if f.snapshotOnlyLastCommand {
		return fsmSnapshot(state.Last), nil
	}
	encoded, err := json.Marshal(state)
	return fsmSnapshot(encoded), err
}

// Restore implements raft.FSM. Content that is not an fsmState in JSON is treated as a snapshot of
// op-conductor, which holds only the last command.
func (f *fsm) Restore(content io.ReadCloser) error {
	defer content.Close()
	encoded, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	var restored fsmState
	if err := json.Unmarshal(encoded, &restored); err != nil {
		restored = fsmState{}
		restored.add(encoded)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = restored
	f.eventLog.emit("restored",
		jsonObject{"count": restored.Count, "rolling_sha256": restored.Sum, "len": len(encoded)})
	return nil
}

// fsmSnapshot is an encoded state that is ready to be persisted.
type fsmSnapshot []byte

// Persist implements raft.FSMSnapshot.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (s fsmSnapshot) Release() {}

func sha256Hex(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
