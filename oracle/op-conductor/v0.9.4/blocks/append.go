// This file implements the append subcommand, which writes to a log as a running op-conductor does.

package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/ethereum-optimism/optimism/op-service/eth"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// runAppend continues the chain of the write subcommand until standard input ends. It prints one
// line after its first commit.
func runAppend(args []string) error {
	flags := flag.NewFlagSet("append", flag.ExitOnError)
	txs := flags.Int("txs", 150, "transactions per block, including the deposit")
	size := flags.Int("size", 200, "average bytes per transaction")
	interval := flags.Duration("interval", 250*time.Millisecond, "block time")
	trailing := flags.Uint64("trailing", 10_240, "entries that remain after a snapshot")
	threshold := flags.Uint64("threshold", 100, "further entries that cause a snapshot")
	_ = flags.Parse(args)
	dir := flags.Arg(0)

	store, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft-log.db"))
	if err != nil {
		return err
	}
	defer store.Close()
	head, err := readLastBlock(store)
	if err != nil {
		return err
	}
	generator := &blockGenerator{
		random: rand.NewChaCha8(head.BlockHash), txs: *txs, size: *size, parent: head.BlockHash,
	}

	stopped := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(stopped)
	}()
	ticks := time.Tick(*interval)
	firstNumber := uint64(head.BlockNumber) + 1
	for number := firstNumber; ; number++ {
		entry := blockEntry(number, generator.nextBlock(number))
		if err := store.StoreLog(entry); err != nil {
			return err
		}
		if number == firstNumber {
			fmt.Println("appending from block", number)
		}
		if err := compactIfDue(dir, store, entry, *trailing, *threshold); err != nil {
			return err
		}
		select {
		case <-stopped:
			return nil
		case <-ticks:
		}
	}
}

// readLastBlock decodes the last entry of the log.
func readLastBlock(store *raftboltdb.BoltStore) (*eth.ExecutionPayload, error) {
	index, err := store.LastIndex()
	if err != nil {
		return nil, err
	}
	var entry raft.Log
	if err := store.GetLog(index, &entry); err != nil {
		return nil, err
	}
	var envelope eth.ExecutionPayloadEnvelope
	err = envelope.UnmarshalSSZ(eth.BlockV4, uint32(len(entry.Data)), bytes.NewReader(entry.Data))
	return envelope.ExecutionPayload, err
}

// compactIfDue takes a snapshot of the last entry and then deletes the start of the log, if the log
// has trailing + threshold entries. (hashicorp/raft snapshot.go takeSnapshot)
func compactIfDue(dir string, store *raftboltdb.BoltStore, last *raft.Log, trailing, threshold uint64) error {
	first, err := store.FirstIndex()
	if err != nil || last.Index-first+1 < trailing+threshold {
		return err
	}
	snapshots, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	if err != nil {
		return err
	}
	_, transport := raft.NewInmemTransport(serverAddress)
	sink, err := snapshots.Create(raft.SnapshotVersionMax, last.Index, last.Term, members(dir), 1, transport)
	if err != nil {
		return err
	}
	if _, err := sink.Write(last.Data); err != nil {
		return err
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return store.DeleteRange(first, last.Index-trailing)
}
