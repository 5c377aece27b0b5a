// This file holds the in-process Raft server of a simulation, its state machine, and the blocks
// that it commits.

package main

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// These timeouts make a simulated cluster twenty times as fast as op-conductor.
const (
	heartbeatTimeout = 50 * time.Millisecond
	leaseTimeout     = 25 * time.Millisecond
)

// blockNumberOffset is the position of the block number in an SSZ envelope (op-service/eth/ssz.go).
const blockNumberOffset = 32 + 404

// blockChain holds the envelopes that a simulation commits, starting at block 1. The last envelope
// is the template for all higher blocks.
type blockChain struct {
	blocks [][]byte
	last   []byte
}

// readBlockChain reads a file of envelopes, each preceded by its length as a big-endian uint32.
func readBlockChain(file string) (blockChain, error) {
	rest, err := os.ReadFile(file)
	if err != nil {
		return blockChain{}, err
	}
	var c blockChain
	for len(rest) >= 4 {
		end := 4 + int(binary.BigEndian.Uint32(rest))
		if end > len(rest) {
			return blockChain{}, io.ErrUnexpectedEOF
		}
		c.last, rest = rest[4:end], rest[end:]
		c.blocks = append(c.blocks, c.last)
	}
	if len(c.last) < blockNumberOffset+8 {
		return blockChain{}, errors.New("no blocks")
	}
	return c, nil
}

// envelope returns the encoded block with the given number. A block beyond the end of the chain is
// a renumbered copy of the last one, so its hash is wrong.
func (c blockChain) envelope(number uint64) []byte {
	if number <= uint64(len(c.blocks)) {
		return c.blocks[number-1]
	}
	envelope := append([]byte{}, c.last...)
	binary.LittleEndian.PutUint64(envelope[blockNumberOffset:], number)
	return envelope
}

// blockRange holds consecutive block numbers, including both bounds.
type blockRange struct{ first, last uint64 }

// blockRanges holds block numbers in the order in which they were applied.
type blockRanges []blockRange

// with appends a block number. A sequencer's retry of the previous block changes nothing. Every
// probe counts, so that a follower that misses one differs from its leader.
func (r blockRanges) with(number uint64) blockRanges {
	if len(r) > 0 && number != probeBlockNumber {
		if previous := &r[len(r)-1]; number == previous.last || number == previous.last+1 {
			previous.last = number
			return r
		}
	}
	return append(r, blockRange{number, number})
}

// contains reports whether the block number is in one of the ranges.
func (r blockRanges) contains(number uint64) bool {
	return slices.ContainsFunc(r, func(b blockRange) bool { return b.first <= number && number <= b.last })
}

// historyFSM is a state machine that records the last envelope and the numbers of all applied
// blocks.
//
// Its snapshot is the last envelope alone, like op-conductor's, because the program under test reads
// it. A simulation takes snapshots only of logs that skip no block, so a snapshot stands for all
// blocks up to its own.
type historyFSM struct {
	mu      sync.Mutex
	last    []byte
	applied blockRanges
}

// Apply implements raft.FSM.
func (f *historyFSM) Apply(log *raft.Log) interface{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = slices.Clone(log.Data)
	if len(log.Data) >= blockNumberOffset+8 {
		f.applied = f.applied.with(binary.LittleEndian.Uint64(log.Data[blockNumberOffset:]))
	}
	return nil
}

// appliedBlocks returns a copy of the applied block numbers.
func (f *historyFSM) appliedBlocks() blockRanges {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.applied)
}

// Snapshot implements raft.FSM.
func (f *historyFSM) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return fsmSnapshot(f.last), nil
}

// Restore implements raft.FSM. Like op-conductor v0.9.9, it accepts an empty snapshot.
func (f *historyFSM) Restore(content io.ReadCloser) error {
	defer content.Close()
	state, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	var applied blockRanges
	if len(state) >= blockNumberOffset+8 {
		applied = blockRanges{{1, binary.LittleEndian.Uint64(state[blockNumberOffset:])}}
	} else if len(state) > 0 {
		return errors.New("no envelope in the state")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last, f.applied = state, applied
	return nil
}

// historyNode is a Raft server that runs in this process, on an in-memory transport.
type historyNode struct {
	id        string
	raft      *raft.Raft
	stores    *serverStores
	fsm       *historyFSM
	transport *raft.InmemTransport
	notify    chan bool
}

// historyAddress returns the Raft address of a simulated server.
func historyAddress(id string) raft.ServerAddress {
	return raft.ServerAddress(id + ".example:50050")
}

// historyConfig returns the Raft settings of a simulated server, which takes snapshots only on
// request.
func historyConfig(id string, trailingLogs uint64) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(id)
	config.HeartbeatTimeout, config.ElectionTimeout = heartbeatTimeout, heartbeatTimeout
	config.LeaderLeaseTimeout = leaseTimeout
	config.CommitTimeout = 5 * time.Millisecond
	config.SnapshotInterval, config.SnapshotThreshold = time.Hour, 1<<40
	config.TrailingLogs = trailingLogs
	config.ShutdownOnRemove = false
	config.Logger = hclog.NewNullLogger()
	return config
}

// startHistoryNode starts Raft on a server's directory, without connections to other servers. If
// onLeader is not nil, it is called whenever the server becomes the leader.
func startHistoryNode(dir, id string, trailingLogs uint64, onLeader func(id string)) (*historyNode, error) {
	path := filepath.Join(dir, id)
	stores, err := openStores(path, storeOptions{noSync: true, timeout: time.Second})
	if err != nil {
		return nil, err
	}
	config := historyConfig(id, trailingLogs)
	n := &historyNode{id: id, stores: stores, fsm: &historyFSM{}}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(path, 1, config.Logger)
	if err != nil {
		return nil, errors.Join(err, stores.Close())
	}
	notify := make(chan bool, 64)
	config.NotifyCh, n.notify = notify, notify
	_, n.transport = raft.NewInmemTransportWithTimeout(historyAddress(id), heartbeatTimeout)
	n.raft, err = raft.NewRaft(config, n.fsm, stores.log, stores.stable, snapshots, n.transport)
	if err != nil {
		return nil, errors.Join(err, stores.Close())
	}
	go func() {
		for isLeader := range notify {
			if isLeader && onLeader != nil {
				onLeader(id)
			}
		}
	}()
	return n, nil
}

// stop shuts down Raft and closes the stores.
func (n *historyNode) stop() error {
	n.transport.DisconnectAll()
	err := errors.Join(n.raft.Shutdown().Error(), n.stores.Close())
	close(n.notify)
	return err
}

// awaitFuture waits for a future, with a timeout. A leader whose followers respond but cannot store
// entries keeps its lease and never commits, so its futures never complete.
func awaitFuture(future raft.Future) error {
	result := make(chan error, 1)
	go func() { result <- future.Error() }()
	select {
	case err := <-result:
		return err
	case <-time.After(20 * heartbeatTimeout):
		return errors.New("not done in time")
	}
}

// connect lets two servers reach each other.
func connect(a, b *historyNode) {
	a.transport.Connect(b.transport.LocalAddr(), b.transport)
	b.transport.Connect(a.transport.LocalAddr(), a.transport)
}

// disconnect cuts the connection between two servers in both directions.
func disconnect(a, b *historyNode) {
	a.transport.Disconnect(b.transport.LocalAddr())
	b.transport.Disconnect(a.transport.LocalAddr())
}
