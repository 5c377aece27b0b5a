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

const (
	historyElection = 40 * historyHeartbeat
	historySettle   = 20 * historyHeartbeat
	// Far above all numbers of a history.
	settleNumber = 1 << 40
)

// bootHistory starts all servers on what is in their directories, and says what became of the cluster. Those whose
// directory is gone start with an empty one, as a container with a new volume does.
func bootHistory(job historyJob, blocks chain) (*historyBooted, error) {
	booted := &historyBooted{Refused: map[string]string{}, Lost: []uint64{}, Held: []uint64{}, Apart: []string{}}
	onDisk := map[uint64]bool{}
	for _, id := range job.Boot.Servers {
		// What can't be read is found elsewhere.
		_ = guard(func() error { return commandsOnDisk(filepath.Join(job.Dir, id), onDisk) })
	}
	var first firstLeader
	running := map[string]*historyNode{}
	start := func(ids []string) error {
		for _, id := range ids {
			if _, isRunning := running[id]; isRunning {
				continue
			}
			if err := os.MkdirAll(filepath.Join(job.Dir, id), 0o755); err != nil {
				return err
			}
			var n *historyNode
			err := guard(func() (err error) {
				n, err = startHistoryNode(job.Dir, id, 1000, first.won)
				return err
			})
			if err != nil {
				booted.Refused[id] = err.Error()
				continue
			}
			for _, other := range running {
				connect(n, other)
			}
			for _, own := range ownAddresses {
				n.transport.Connect(raft.ServerAddress(own), n.transport)
			}
			running[id] = n
		}
		return nil
	}
	patience := time.Duration(job.Patience) * time.Second
	if len(job.Orders) == 0 {
		job.Orders = []historyOrder{{Start: job.Boot.Servers}}
	}
	for _, order := range job.Orders {
		if err := start(order.Start); err != nil {
			return nil, err
		}
		if order.Lead {
			settle(running, blocks.command(settleNumber), patience)
		}
		if order.StopLeader {
			leader := settle(running, blocks.command(settleNumber), patience)
			if leader == nil {
				return nil, errors.New("no leader to stop")
			}
			delete(running, leader.id)
			if err := leader.stop(); err != nil {
				return nil, err
			}
		}
		if err := order.call(running); err != nil {
			return nil, err
		}
		if order.Apply > 0 && len(order.Start) > 0 {
			agree(running, patience)
		}
		for range order.Apply {
			next := uint64(len(job.Boot.Acked)) + 1
			if settle(running, blocks.command(next), patience) != nil {
				job.Boot.Acked = append(job.Boot.Acked, next)
			}
		}
	}
	booted.Acked = job.Boot.Acked
	leader := settle(running, blocks.command(settleNumber), patience)
	// raft reports the leader to a goroutine, which may come to it only after the leader's first commit.
	for leader != nil && first.get() == "" {
		time.Sleep(time.Millisecond)
	}
	booted.First = first.get()
	booted.judge(job.Boot, running, leader, patience)
	for _, number := range booted.Lost {
		if onDisk[number] {
			booted.Held = append(booted.Held, number)
		}
	}
	var stopped error
	if leader != nil {
		stopped = leader.stop()
		delete(running, leader.id)
		booted.GoesOn = len(running) > 0 && settle(running, blocks.command(settleNumber), patience) != nil
	}
	for _, n := range running {
		stopped = errors.Join(stopped, n.stop())
	}
	return booted, stopped
}

// call does what op-conductor does on the leader: op-conductor/rpc/api.go.
func (o historyOrder) call(running map[string]*historyNode) error {
	if o.Method == "" {
		return nil
	}
	param := func(at int) string {
		if at < len(o.Params) {
			text, _ := o.Params[at].(string)
			return text
		}
		return ""
	}
	var err error
	for wait := time.Now().Add(2 * historyElection); time.Now().Before(wait); time.Sleep(5 * time.Millisecond) {
		err = errors.New("no leader")
		for _, n := range running {
			if n.raft.State() != raft.Leader {
				continue
			}
			id, address := raft.ServerID(param(0)), raft.ServerAddress(param(1))
			switch o.Method {
			case "conductor_removeServer":
				err = soon(n.raft.RemoveServer(id, 0, time.Second))
			case "conductor_addServerAsVoter":
				err = soon(n.raft.AddVoter(id, address, 0, time.Second))
			case "conductor_addServerAsNonvoter":
				err = soon(n.raft.AddNonvoter(id, address, 0, time.Second))
			default:
				return fmt.Errorf("op-conductor has no method %q that changes the members", o.Method)
			}
			if err == nil {
				return nil
			}
		}
	}
	return fmt.Errorf("%s %v: %w", o.Method, o.Params, err)
}

// expects gives the servers that should have what the leader has: members, and others that don't know that they are none.
func (n *historyNode) expects(ids []string, running map[string]*historyNode) []string {
	var expected []string
	members := n.raft.GetConfiguration()
	if soon(members) != nil {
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

// commandsOnDisk adds the numbers of the commands in a server's log and snapshots.
func commandsOnDisk(dir string, numbers map[uint64]bool) error {
	if err := requireFile(filepath.Join(dir, logFile)); err != nil {
		return err
	}
	s, err := openStores(dir, readOnlyOptions())
	if err != nil {
		return err
	}
	defer s.Close()
	var all historyFSM
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, 1, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	metas, err := snapshots.List()
	if err != nil {
		return err
	}
	for _, meta := range metas {
		if _, content, err := snapshots.Open(meta.ID); err == nil && all.Restore(content) == nil {
			for _, number := range all.numbers {
				numbers[number] = true
			}
		}
	}
	first, err := s.log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.log.LastIndex()
	if err != nil {
		return err
	}
	all.numbers = nil
	for index := first; index != 0 && index <= last; index++ {
		var entry raft.Log
		if s.log.GetLog(index, &entry) == nil && entry.Type == raft.LogCommand {
			all.Apply(&entry)
		}
	}
	for _, number := range all.numbers {
		numbers[number] = true
	}
	return nil
}

type firstLeader struct {
	mu sync.Mutex
	id string
}

func (f *firstLeader) won(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.id == "" {
		f.id = id
	}
}

func (f *firstLeader) get() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.id
}

// agree waits until all servers follow one leader, and have applied the same entries.
func agree(running map[string]*historyNode, patience time.Duration) {
	for wait := time.Now().Add(max(historySettle, patience)); time.Now().Before(wait); time.Sleep(5 * time.Millisecond) {
		views, isLed := map[string]bool{}, true
		for _, n := range running {
			_, leader := n.raft.LeaderWithID()
			views[fmt.Sprint(leader, n.raft.AppliedIndex())] = true
			isLed = isLed && leader != ""
		}
		if len(views) == 1 && isLed {
			return
		}
	}
}

// settle waits until a leader has committed the command, and gives it.
func settle(running map[string]*historyNode, command []byte, patience time.Duration) *historyNode {
	for wait := time.Now().Add(max(historyElection, patience)); time.Now().Before(wait); time.Sleep(2 * time.Millisecond) {
		for _, n := range running {
			if n.raft.State() != raft.Leader {
				continue
			}
			if soon(n.raft.Apply(command, 10*historyHeartbeat)) == nil {
				return n
			}
		}
	}
	return nil
}

// judge compares what the leader has with what was acknowledged, and what the others have with it.
func (b *historyBooted) judge(made *historyMade, running map[string]*historyNode, leader *historyNode, patience time.Duration) {
	if leader == nil {
		b.Stuck = true
		return
	}
	has := leader.fsm.all()
	for _, number := range has {
		if number != settleNumber {
			b.Head = max(b.Head, number)
		}
	}
	for _, number := range made.Acked {
		if !slices.Contains(has, number) {
			b.Lost = append(b.Lost, number)
		}
	}
	waiting := leader.expects(made.Servers, running)
	for wait := time.Now().Add(max(historySettle, patience)); len(waiting) > 0 && time.Now().Before(wait); time.Sleep(5 * time.Millisecond) {
		var apart []string
		for _, id := range waiting {
			if n, ok := running[id]; ok && !slices.Equal(n.fsm.all(), leader.fsm.all()) {
				apart = append(apart, id)
			}
		}
		waiting = apart
	}
	b.Apart = append(b.Apart, waiting...)
}
