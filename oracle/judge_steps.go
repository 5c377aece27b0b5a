// This file holds the operations that the judge subcommand tries on a server's directory.

package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// validationStep is one operation that must succeed on a server's directory.
type validationStep struct {
	name string
	run  func(dir string) error
}

// validationSteps returns the operations of a server, from the least to the most demanding. bbolt's
// check is last, because a server never runs it and it also reports problems that later commits
// repair.
func validationSteps() []validationStep {
	return []validationStep{
		{"read", readBothStores},
		{"start", startAndStopRaft},
		{"write", writeAsFollower},
		{"check", checkBothStores},
	}
}

// checkBothStores runs bbolt's consistency check on both files, and returns the first problem.
func checkBothStores(dir string) error {
	for _, name := range []string{logFile, stableFile} {
		problems := []string{}
		if err := checkDB(filepath.Join(dir, name), &problems); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if len(problems) > 0 {
			return fmt.Errorf("%s: %s", name, problems[0])
		}
	}
	return nil
}

// readBothStores reads all log entries, and reads the stored terms with the calls that Raft uses.
func readBothStores(dir string) error {
	stores, err := openStores(dir, readOnlyOptions())
	if err != nil {
		return err
	}
	defer stores.Close()
	err = readAllEntries(stores.log, dir)
	for _, key := range []string{"CurrentTerm", "LastVoteTerm"} {
		_, stableErr := stores.readTerm([]byte(key))
		err = errors.Join(err, stableErr)
	}
	return err
}

// readAllEntries reads every log entry. Entries that the newest snapshot covers may be missing,
// because Raft never reads them.
func readAllEntries(log *boltStore, dir string) error {
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, 1, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	metas, err := snapshots.List()
	if err != nil {
		return err
	}
	var snapshotIndex uint64
	if len(metas) > 0 {
		snapshotIndex = metas[0].Index
	}
	first, last, err := indexRange(log)
	if err != nil {
		return err
	}
	for index := first; index != 0 && index <= last; index++ {
		var entry raft.Log
		err := log.GetLog(index, &entry)
		isCompacted := errors.Is(err, raft.ErrLogNotFound) && index <= snapshotIndex
		if err != nil && !isCompacted {
			return fmt.Errorf("index %d: %w", index, err)
		}
	}
	return nil
}

// startAndStopRaft starts Raft with op-conductor's settings on a disconnected transport, and shuts
// it down.
func startAndStopRaft(dir string) error {
	stores, err := openStores(dir, storeOptions{noSync: true})
	if err != nil {
		return err
	}
	defer stores.Close()
	options, err := parseNodeFlags([]string{
		"--id", filepath.Base(dir), "--dir", filepath.Dir(dir),
		"--heartbeat-timeout", "1h", "--election-timeout", "1h",
	})
	if err != nil {
		return err
	}
	logger := hclog.NewNullLogger()
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, 1, logger)
	if err != nil {
		return err
	}
	_, transport := raft.NewInmemTransport("")
	config := options.raftConfig(logger, make(chan bool, 16))
	stateMachine := &fsm{eventLog: newEventLog(io.Discard, "a")}
	n, err := raft.NewRaft(config, stateMachine, stores.log, stores.stable, snapshots, transport)
	if err != nil {
		return err
	}
	return n.Shutdown().Error()
}

// writeAsFollower makes the writes of a running follower. It stores two new terms, appends three
// entries, and deletes the older half of the log.
func writeAsFollower(dir string) error {
	stores, err := openStores(dir, storeOptions{noSync: true})
	if err != nil {
		return err
	}
	defer stores.Close()
	term, err := stores.readTerm(currentTermKey)
	if err != nil {
		return err
	}
	for range 2 {
		term++
		if err := stores.stable.SetUint64(currentTermKey, term); err != nil {
			return err
		}
	}
	first, last, err := indexRange(stores.log)
	if err != nil {
		return err
	}
	var logs []*raft.Log
	for index := last + 1; index <= last+3; index++ {
		logs = append(logs,
			&raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: streamBytes(index, 3000)})
	}
	if err := stores.log.StoreLogs(logs); err != nil {
		return err
	}
	return stores.log.DeleteRange(first, first+(last-first)/2)
}
