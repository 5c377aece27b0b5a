// This file boots a simulated cluster from its disks, and reports which blocks survived.

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// These constants control how a boot waits for the cluster.
const (
	minElectionWait = 40 * heartbeatTimeout
	minCatchUpWait  = 20 * heartbeatTimeout
	// probeBlockNumber marks a block that only tests whether a leader can commit. It is far above
	// the numbers that a simulation uses.
	probeBlockNumber = 1 << 40
)

// bootedCluster is a cluster that is started from the directories of an earlier simulation.
type bootedCluster struct {
	dir         string
	blocks      blockChain
	timeout     time.Duration
	running     map[string]*historyNode
	firstLeader firstLeaderRecorder
	result      *bootResult
}

// bootHistory starts the servers from their directories, runs the job's steps, and reports the
// state of the cluster. Finally it stops the leader, to test whether the others can continue.
func bootHistory(job historyJob, blocks blockChain) (*bootResult, error) {
	result := &bootResult{
		StartErrors:   map[string]string{},
		Acked:         job.Boot.Acked,
		Lost:          []uint64{},
		LostButOnDisk: []uint64{},
		Diverged:      []string{},
	}
	cluster := &bootedCluster{
		dir:     job.Dir,
		blocks:  blocks,
		timeout: time.Duration(job.TimeoutSeconds) * time.Second,
		running: map[string]*historyNode{},
		result:  result,
	}
	onDisk := blockNumbersOnDisk(job.Dir, job.Boot.Servers)

	steps := job.BootSteps
	if len(steps) == 0 {
		steps = []bootStep{{Start: job.Boot.Servers}}
	}
	for _, step := range steps {
		if err := cluster.runStep(step); err != nil {
			return nil, err
		}
	}

	leader := cluster.commitBlock(probeBlockNumber)
	// The goroutine that records the leader may run only after the leader's first commit.
	for leader != nil && cluster.firstLeader.get() == "" {
		time.Sleep(time.Millisecond)
	}
	result.FirstLeader = cluster.firstLeader.get()
	result.IsStuck = leader == nil
	if leader != nil {
		result.recordBlocks(leader.fsm.appliedBlocks(), onDisk)
		result.Diverged = append(result.Diverged, cluster.findDiverged(leader, job.Boot.Servers)...)
	}
	return result, cluster.failOverAndStop(leader)
}

// startServers starts the listed servers that are not running. A server whose directory is missing
// gets an empty one, like a container with a new volume. Raft's errors are recorded in the result.
func (c *bootedCluster) startServers(ids []string) error {
	for _, id := range ids {
		if _, isRunning := c.running[id]; isRunning {
			continue
		}
		if err := os.MkdirAll(filepath.Join(c.dir, id), 0o755); err != nil {
			return err
		}

		var started *historyNode
		err := catchPanic(func() (err error) {
			started, err = startHistoryNode(c.dir, id, 1000, c.firstLeader.record)
			return err
		})
		if err != nil {
			c.result.StartErrors[id] = err.Error()
			continue
		}

		for _, other := range c.running {
			connect(started, other)
		}
		for _, address := range loopbackAddresses {
			started.transport.Connect(raft.ServerAddress(address), started.transport)
		}
		c.running[id] = started
	}
	return nil
}

// runStep performs the actions of one step.
func (c *bootedCluster) runStep(step bootStep) error {
	if err := c.startServers(step.Start); err != nil {
		return err
	}
	if step.AwaitLeader {
		c.commitBlock(probeBlockNumber)
	}
	if step.StopLeader {
		leader := c.commitBlock(probeBlockNumber)
		if leader == nil {
			return errors.New("no leader to stop")
		}
		delete(c.running, leader.id)
		if err := leader.stop(); err != nil {
			return err
		}
	}
	if step.Method != "" {
		if err := c.changeMembership(step); err != nil {
			return err
		}
	}

	if step.CommitCount > 0 && len(step.Start) > 0 {
		c.awaitAgreement()
	}
	for range step.CommitCount {
		number := uint64(len(c.result.Acked)) + 1
		if c.commitBlock(number) != nil {
			c.result.Acked = append(c.result.Acked, number)
		}
	}
	return nil
}

// failOverAndStop stops the leader, if there is one, and records whether the remaining servers can
// still commit. It then stops those servers too.
func (c *bootedCluster) failOverAndStop(leader *historyNode) error {
	var err error
	if leader != nil {
		err = leader.stop()
		delete(c.running, leader.id)
		c.result.SurvivesFailover = len(c.running) > 0 && c.commitBlock(probeBlockNumber) != nil
	}
	for _, n := range c.running {
		err = errors.Join(err, n.stop())
	}
	return err
}

// changeMembership makes the Raft call with which op-conductor implements the step's RPC method
// (op-conductor/rpc/api.go). It retries until a leader accepts the change or the time is up.
func (c *bootedCluster) changeMembership(step bootStep) error {
	id := raft.ServerID(step.stringParam(0))
	address := raft.ServerAddress(step.stringParam(1))

	var err error
	deadline := time.Now().Add(2 * minElectionWait)
	for time.Now().Before(deadline) {
		err = errors.New("no leader")
		for _, n := range c.running {
			if n.raft.State() != raft.Leader {
				continue
			}
			switch step.Method {
			case "conductor_removeServer":
				err = awaitFuture(n.raft.RemoveServer(id, 0, time.Second))
			case "conductor_addServerAsVoter":
				err = awaitFuture(n.raft.AddVoter(id, address, 0, time.Second))
			case "conductor_addServerAsNonvoter":
				err = awaitFuture(n.raft.AddNonvoter(id, address, 0, time.Second))
			default:
				return fmt.Errorf("op-conductor has no method %q that changes the members", step.Method)
			}
			if err == nil {
				return nil
			}
		}
		time.Sleep(5 * time.Millisecond)
	}
	return fmt.Errorf("%s %v: %w", step.Method, step.Params, err)
}

// stringParam returns the RPC parameter at index, or "" if it is missing or not a string.
func (s bootStep) stringParam(index int) string {
	if index >= len(s.Params) {
		return ""
	}
	text, _ := s.Params[index].(string)
	return text
}

// expectedReplicas returns the servers among ids that should have the same blocks as the leader n.
// These are the members, and the running non-members that have a log and so may consider themselves
// members.
func (n *historyNode) expectedReplicas(ids []string, running map[string]*historyNode) []string {
	var expected []string
	members := n.raft.GetConfiguration()
	if awaitFuture(members) != nil {
		return ids
	}
	for _, id := range ids {
		other, isRunning := running[id]
		isMember := false
		for _, member := range members.Configuration().Servers {
			isMember = isMember || string(member.ID) == id
		}
		if isMember || (isRunning && other.raft.LastIndex() > 0) {
			expected = append(expected, id)
		}
	}
	return expected
}

// blockNumbersOnDisk returns the numbers of all blocks in the logs and snapshots of the servers.
func blockNumbersOnDisk(dir string, ids []string) blockRanges {
	var numbers blockRanges
	for _, id := range ids {
		// Unreadable state is skipped here, because it is reported when the server starts.
		_ = catchPanic(func() error { return collectBlockNumbers(filepath.Join(dir, id), &numbers) })
	}
	return numbers
}

// collectBlockNumbers adds the numbers of the blocks in one server's snapshots and log to numbers.
func collectBlockNumbers(dir string, numbers *blockRanges) error {
	if err := requireFile(filepath.Join(dir, logFile)); err != nil {
		return err
	}
	stores, err := openStores(dir, readOnlyOptions())
	if err != nil {
		return err
	}
	defer stores.Close()

	if err := collectFromSnapshots(dir, numbers); err != nil {
		return err
	}
	return collectFromLog(stores.log, numbers)
}

// collectFromSnapshots adds the numbers of the blocks in all readable snapshots to numbers.
func collectFromSnapshots(dir string, numbers *blockRanges) error {
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, 1, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	metas, err := snapshots.List()
	if err != nil {
		return err
	}
	for _, meta := range metas {
		var restored historyFSM
		_, content, err := snapshots.Open(meta.ID)
		if err != nil || restored.Restore(content) != nil {
			continue
		}
		*numbers = append(*numbers, restored.applied...)
	}
	return nil
}

// collectFromLog adds the numbers of the blocks in all readable log entries to numbers.
func collectFromLog(log *boltStore, numbers *blockRanges) error {
	first, last, err := indexRange(log)
	if err != nil {
		return err
	}
	var replayed historyFSM
	for index := first; index != 0 && index <= last; index++ {
		var entry raft.Log
		if log.GetLog(index, &entry) == nil && entry.Type == raft.LogCommand {
			replayed.Apply(&entry)
		}
	}
	*numbers = append(*numbers, replayed.applied...)
	return nil
}

// firstLeaderRecorder remembers which server became the leader first. It is safe for concurrent
// use.
type firstLeaderRecorder struct {
	mu sync.Mutex
	id string
}

// record stores id unless an earlier leader has been recorded.
func (f *firstLeaderRecorder) record(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.id == "" {
		f.id = id
	}
}

// get returns the id of the first leader, or "" if there has been none.
func (f *firstLeaderRecorder) get() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.id
}

// awaitAgreement waits until all running servers follow the same leader and have the same last log
// entry, or until the time is up.
//
// Equal applied indexes do not prove that the logs agree, because all are zero between the first
// heartbeat and the first commit. During that time, a server that has bootstrapped itself can still
// elect itself.
func (c *bootedCluster) awaitAgreement() {
	deadline := time.Now().Add(max(minCatchUpWait, c.timeout))
	for time.Now().Before(deadline) {
		views := map[[3]string]bool{}
		allHaveLeader := true
		for _, n := range c.running {
			_, leader := n.raft.LeaderWithID()
			stats := n.raft.Stats()
			views[[3]string{string(leader), stats["last_log_index"], stats["last_log_term"]}] = true
			allHaveLeader = allHaveLeader && leader != ""
		}
		if len(views) == 1 && allHaveLeader {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// commitBlock retries until a leader has committed the block, and returns that leader. It returns
// nil if the time is up.
func (c *bootedCluster) commitBlock(number uint64) *historyNode {
	envelope := c.blocks.envelope(number)
	deadline := time.Now().Add(max(minElectionWait, c.timeout))
	for time.Now().Before(deadline) {
		for _, n := range c.running {
			if n.raft.State() != raft.Leader {
				continue
			}
			if awaitFuture(n.raft.Apply(envelope, 10*heartbeatTimeout)) == nil {
				return n
			}
		}
		time.Sleep(2 * time.Millisecond)
	}
	return nil
}

// recordBlocks derives the head and the lost blocks from the blocks that the leader has applied.
func (r *bootResult) recordBlocks(applied, onDisk blockRanges) {
	for _, blocks := range applied {
		if blocks.last != probeBlockNumber {
			r.Head = max(r.Head, blocks.last)
		}
	}
	for _, number := range r.Acked {
		if applied.contains(number) {
			continue
		}
		r.Lost = append(r.Lost, number)
		if onDisk.contains(number) {
			r.LostButOnDisk = append(r.LostButOnDisk, number)
		}
	}
}

// findDiverged waits for the running servers among ids to apply the same blocks as the leader, and
// returns those that have not done so when the time is up.
func (c *bootedCluster) findDiverged(leader *historyNode, ids []string) []string {
	pending := leader.expectedReplicas(ids, c.running)
	deadline := time.Now().Add(max(minCatchUpWait, c.timeout))
	for len(pending) > 0 && time.Now().Before(deadline) {
		var diverged []string
		for _, id := range pending {
			n, isRunning := c.running[id]
			if isRunning && !slices.Equal(n.fsm.appliedBlocks(), leader.fsm.appliedBlocks()) {
				diverged = append(diverged, id)
			}
		}
		pending = diverged
		time.Sleep(5 * time.Millisecond)
	}
	return pending
}
