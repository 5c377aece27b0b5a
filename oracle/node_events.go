// This file reports the events of a running node as JSON lines.

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// eventLog prints the events of a node, one JSON object per line. It does not buffer, so that the
// last event survives if the process is killed.
type eventLog struct {
	mu    sync.Mutex
	out   io.Writer
	node  string
	start time.Time
}

func newEventLog(out io.Writer, node string) *eventLog {
	return &eventLog{out: out, node: node, start: time.Now()}
}

// emit prints an event with its time, the id of the node, and the given details.
func (l *eventLog) emit(event string, details jsonObject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	line := jsonObject{
		"time": now.Format(time.RFC3339Nano), "ms": now.Sub(l.start).Milliseconds(), "node": l.node, "event": event,
	}
	for key, value := range details {
		line[key] = value
	}
	if err := printJSON(l.out, line); err != nil {
		fmt.Fprintln(os.Stderr, "oracle: event lost:", err)
	}
}

// newLogger returns a Raft logger that writes each line to standard error and passes it to a
// logSink.
func (n *node) newLogger(exitOnLeader bool) hclog.Logger {
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Debug,
		Output: os.Stderr})
	logger.RegisterSink(&logSink{n, exitOnLeader})
	return logger
}

// logSink turns Raft's log lines into events. These lines are the most reliable record of
// elections, because Raft writes them in the goroutine that changes the state, so even a brief
// state is seen. "entering leader state" is logged before the leader replicates anything (raft.go
// runLeader).
type logSink struct {
	node         *node
	exitOnLeader bool
}

// Accept implements hclog.SinkAdapter.
func (s *logSink) Accept(_ string, _ hclog.Level, message string, args ...interface{}) {
	switch {
	case message == "entering follower state":
		s.emitState("follower")
	case message == "entering candidate state":
		s.emitState("candidate")
	case message == "entering leader state":
		s.emitState("leader")
		if s.exitOnLeader {
			os.Exit(9)
		}
	case message == "snapshot complete up to":
		s.node.eventLog.emit("snapshot", logArgsToJSON(args))
	case strings.Contains(message, "pre-vote"):
		details := logArgsToJSON(args)
		details["message"] = message
		s.node.eventLog.emit("pre_vote", details)
	}
}

// emitState reports that Raft has logged a change to the named state.
func (s *logSink) emitState(name string) {
	s.node.eventLog.emit("state", jsonObject{"source": "log", "state": name, "term": s.node.currentTerm()})
}

// logArgsToJSON converts hclog's alternating keys and values to a JSON object.
func logArgsToJSON(args []interface{}) jsonObject {
	object := jsonObject{}
	for i := 0; i+1 < len(args); i += 2 {
		object[fmt.Sprint(args[i])] = toJSONValue(args[i+1])
	}
	return object
}

// toJSONValue keeps a uint64 as a number, and formats any other value as a string.
func toJSONValue(value any) any {
	if number, ok := value.(uint64); ok {
		return number
	}
	return fmt.Sprint(value)
}

// observe subscribes to Raft's observer and its notification channel. Observations are handled in
// the observer's filter, because Raft calls the filter synchronously and so drops none.
func (n *node) observe(notify <-chan bool) {
	n.raft.RegisterObserver(raft.NewObserver(nil, false, n.onObservation))
	go func() {
		for isLeader := range notify {
			n.eventLog.emit("leadership", jsonObject{"leads": isLeader, "term": n.currentTerm()})
		}
	}()
}

// onObservation emits the event for an observation. It returns false, because the observer has no
// channel to deliver to.
func (n *node) onObservation(o *raft.Observation) bool {
	switch data := o.Data.(type) {
	case raft.RaftState:
		n.eventLog.emit("state",
			jsonObject{"source": "observer", "state": strings.ToLower(data.String()),
				"term": n.currentTerm()})
	case raft.LeaderObservation:
		n.eventLog.emit("leader_seen",
			jsonObject{"leader_id": data.LeaderID, "leader_address": data.LeaderAddr,
				"term": n.currentTerm()})
	case raft.PeerObservation:
		n.eventLog.emit("peer",
			jsonObject{"removed": data.Removed, "id": data.Peer.ID, "address": data.Peer.Address})
	}
	return false
}

// watchConfiguration emits the latest configuration and each change to it, until ctx is done. It
// polls, because Raft announces only committed configurations.
func (n *node) watchConfiguration(ctx context.Context) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	var previous *configuration
	for {
		latest := fromRaftConfiguration(n.raft.GetConfiguration().Configuration())
		if !reflect.DeepEqual(previous, latest) {
			previous = latest
			n.eventLog.emit("configuration", jsonObject{"servers": latest.Servers})
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}
