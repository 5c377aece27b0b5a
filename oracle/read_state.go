// This file implements the read subcommand, which prints a server's state as Raft reads it.

package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// serverState is the content of a server's directory, as Raft reads it.
type serverState struct {
	Log       logState        `json:"log"`
	Stable    []stableValue   `json:"stable"`
	Snapshots []snapshotState `json:"snapshots,omitempty"`
}

// logState describes a log up to the first entry that GetLog cannot return. NewRaft would panic at
// that entry.
type logState struct {
	First   uint64     `json:"first"`
	Last    uint64     `json:"last"`
	Count   uint64     `json:"count"`
	SHA256  string     `json:"sha256"`
	Error   string     `json:"error,omitempty"`
	Entries []logEntry `json:"entries,omitempty"`
}

// stableValue is one key and value of the stable store.
type stableValue struct {
	Key   string   `json:"key"`
	Value hexBytes `json:"value"`
}

// snapshotState is the metadata and the content of one snapshot.
type snapshotState struct {
	ID                 string         `json:"id"`
	Index              uint64         `json:"index"`
	Term               uint64         `json:"term"`
	Configuration      *configuration `json:"configuration"`
	ConfigurationIndex uint64         `json:"configuration_index"`
	Size               int64          `json:"size"`
	Error              string         `json:"error,omitempty"`
	Data               hexBytes       `json:"data"`
}

// runRead prints the state of one server. An unreadable log entry results in errProblemFound.
func runRead(_ context.Context, args []string) error {
	flags := flag.NewFlagSet("read", flag.ExitOnError)
	dir := flags.String("dir", "", "the server's `directory`, with both stores (required)")
	limit := flags.Uint64("limit", ^uint64(0), "print at most `n` entries; all are counted and hashed")
	quiet := flags.Bool("quiet", false, "print no entries")
	snapshots := flags.Bool("snapshots", false,
		"read snapshots too; raft's store writes a test file into the directory and removes it")
	_ = flags.Parse(args)
	if *dir == "" {
		return errors.New("--dir is required")
	}
	if *quiet {
		*limit = 0
	}
	var state serverState
	err := catchPanic(func() (err error) {
		state, err = readState(*dir, *limit)
		return err
	})
	if err == nil && *snapshots {
		state.Snapshots, err = readSnapshots(*dir)
	}
	if err != nil {
		return err
	}
	if err := printJSON(os.Stdout, state); err != nil {
		return err
	}
	if state.Log.Error != "" {
		return errProblemFound
	}
	return nil
}

// readState reads both stores. The result includes at most limit log entries.
func readState(dir string, limit uint64) (serverState, error) {
	for _, name := range []string{logFile, stableFile} {
		if err := requireFile(filepath.Join(dir, name)); err != nil {
			return serverState{}, err
		}
	}
	stores, err := openStores(dir, readOnlyOptions())
	if err != nil {
		return serverState{}, err
	}
	defer stores.Close()
	log, err := readLog(stores.log, limit)
	if err != nil {
		return serverState{}, err
	}
	stable, err := readStable(stores.stable, filepath.Join(dir, stableFile))
	return serverState{Log: log, Stable: stable}, err
}

// readLog counts and hashes the log entries, and includes the first limit of them in the result.
func readLog(store *boltStore, limit uint64) (logState, error) {
	first, last, err := indexRange(store)
	if err != nil {
		return logState{}, err
	}
	result := logState{First: first, Last: last}
	hasher := sha256.New()
	for index := first; index != 0 && index <= last; index++ {
		var log raft.Log
		if err := store.GetLog(index, &log); err != nil {
			result.Error = fmt.Sprintf("index %d: %v", index, err)
			break
		}
		entry, err := fromRaftLog(&log)
		if err != nil {
			result.Error = fmt.Sprintf("index %d: %v", index, err)
			break
		}
		hashEntry(hasher, &log)
		if result.Count < limit {
			result.Entries = append(result.Entries, entry)
		}
		result.Count++
	}
	result.SHA256 = hex.EncodeToString(hasher.Sum(nil))
	return result, nil
}

// hashEntry hashes the index, the term, the type, and then the data and the extensions, each
// preceded by its length. The type is one byte, and the other numbers are big-endian uint64. The
// timestamp is left out, because two servers may store an entry at different times.
func hashEntry(hasher hash.Hash, log *raft.Log) {
	header := binary.BigEndian.AppendUint64(nil, log.Index)
	header = binary.BigEndian.AppendUint64(header, log.Term)
	header = append(header, byte(log.Type))
	header = binary.BigEndian.AppendUint64(header, uint64(len(log.Data)))
	hasher.Write(header)
	hasher.Write(log.Data)
	hasher.Write(binary.BigEndian.AppendUint64(nil, uint64(len(log.Extensions))))
	hasher.Write(log.Extensions)
}

// readStable returns all values of the stable store. The keys come from bbolt, because raft-boltdb
// cannot list them.
func readStable(store *boltStore, path string) ([]stableValue, error) {
	db, err := openDB(path, readOnlyOptions())
	if err != nil {
		return nil, err
	}
	defer db.Close()
	values := []stableValue{}
	err = db.View(func(tx *boltTx) error {
		return tx.Bucket([]byte(stableBucket)).ForEach(func(key, _ []byte) error {
			value, err := store.Get(key)
			values = append(values, stableValue{string(key), value})
			return err
		})
	})
	return values, err
}

// readSnapshots returns all snapshots in dir, newest first. An unreadable snapshot has its Error
// set.
func readSnapshots(dir string) ([]snapshotState, error) {
	store, err := raft.NewFileSnapshotStore(dir, 1<<20, os.Stderr)
	if err != nil {
		return nil, err
	}
	metas, err := store.List()
	if err != nil {
		return nil, err
	}
	var result []snapshotState
	for _, meta := range metas {
		snapshot := snapshotState{
			ID: meta.ID, Index: meta.Index, Term: meta.Term, Size: meta.Size,
			Configuration:      fromRaftConfiguration(meta.Configuration),
			ConfigurationIndex: meta.ConfigurationIndex,
		}
		if snapshot.Data, err = readSnapshot(store, meta.ID); err != nil {
			snapshot.Error = err.Error()
		}
		result = append(result, snapshot)
	}
	return result, nil
}

// readSnapshot returns the content of state.bin after Raft has verified its CRC.
func readSnapshot(store *raft.FileSnapshotStore, id string) ([]byte, error) {
	_, content, err := store.Open(id)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return io.ReadAll(content)
}
