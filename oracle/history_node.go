// This file holds the in-process Raft server of a simulation, its state machine, and the blocks
// that it commits.

package main

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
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

// historyFSM is a state machine that records the last envelope and the numbers of all applied
// blocks.
type historyFSM struct {
	mu      sync.Mutex
	last    []byte
	numbers []uint64
}

// Apply implements raft.FSM.
func (f *historyFSM) Apply(log *raft.Log) interface{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = append([]byte{}, log.Data...)
	if len(log.Data) >= blockNumberOffset+8 {
		f.numbers = append(f.numbers, binary.LittleEndian.Uint64(log.Data[blockNumberOffset:]))
	}
	return nil
}

// appliedNumbers returns a copy of the block numbers, in the order in which they were applied.
func (f *historyFSM) appliedNumbers() []uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]uint64{}, f.numbers...)
}

// Snapshot implements raft.FSM. Like op-conductor's, the snapshot starts with the last envelope. It
// continues with all block numbers as JSON, and the length of that JSON as a big-endian uint32.
func (f *historyFSM) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	numbers, err := json.Marshal(f.numbers)
	// A trailer with the length of whole withdrawals would decode as a part of the block, and so
	// change its hash.
	const withdrawalLen = 44
	if (len(numbers)+4)%withdrawalLen == 0 {
		numbers = append([]byte(" "), numbers...)
	}
	state := append([]byte{}, f.last...)
	state = append(state, numbers...)
	state = binary.BigEndian.AppendUint32(state, uint32(len(numbers)))
	return fsmSnapshot(state), err
}

// Restore implements raft.FSM.
func (f *historyFSM) Restore(content io.ReadCloser) error {
	defer content.Close()
	state, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.numbers, f.last = nil, state
	if len(state) < 4 {
		return errors.New("a state of another kind")
	}
	// Snapshots from op-conductor or from a recovery plan hold only the envelope, so they lack the
	// closing bracket of the JSON list.
	if len(state) >= blockNumberOffset+8 && state[len(state)-5] != ']' {
		f.numbers = []uint64{binary.LittleEndian.Uint64(state[blockNumberOffset:])}
		return nil
	}
	end := len(state) - 4
	start := end - int(binary.BigEndian.Uint32(state[end:]))
	if start <= 0 {
		// op-conductor can't restore a state without an envelope either.
		return errors.New("no envelope in the state")
	}
	f.last = state[:start]
	return json.Unmarshal(state[start:end], &f.numbers)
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
