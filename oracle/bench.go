// This file implements the bench subcommand, which times the log store and its codec.

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// benchmark holds the input that all cases share, so that they process the same entries in memory
// and on disk.
type benchmark struct {
	path      string
	batchSize int
	noSync    bool
	logs      []*raft.Log
}

// benchResult is the output line of one case.
type benchResult struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
	Bytes int64  `json:"bytes"`
	NS    int64  `json:"ns"`
}

// benchCase is one timed operation. Its run function returns the number of calls that it made and
// the number of bytes that they processed.
type benchCase struct {
	name string
	run  func(b *benchmark) (count int, bytes int64, err error)
}

func benchCases() []benchCase {
	return []benchCase{
		{"storelogs", (*benchmark).storeLogs},
		{"getlog", (*benchmark).getLog},
		{"check", (*benchmark).check},
		{"encode", (*benchmark).encode},
		{"decode", (*benchmark).decode},
		{"configuration", (*benchmark).configuration},
	}
}

// runBench runs the selected cases, and prints one result for each.
func runBench(_ context.Context, args []string) error {
	flags := flag.NewFlagSet("bench", flag.ExitOnError)
	entries := flags.Int("entries", 10000, "number of entries")
	size := flags.Int("size", 1024, "`bytes` per command")
	batchSize := flags.Int("batch", 64, "entries per transaction")
	noSync := flags.Bool("no-sync", false, "no fsync after a transaction")
	dir := flags.String("dir", "",
		"`directory` for the file (required); storelogs recreates it, getlog and check read it")
	only := flags.String("only", "", "comma-separated `names` of the parts to time; default: all")
	_ = flags.Parse(args)
	if *dir == "" || *batchSize < 1 {
		return errors.New("--dir and a --batch of at least 1 are required")
	}
	b := &benchmark{
		path:      filepath.Join(*dir, logFile),
		batchSize: *batchSize,
		noSync:    *noSync,
		logs:      benchLogs(*entries, *size),
	}
	cases, err := selectCases(*only)
	if err != nil {
		return err
	}
	for _, current := range cases {
		result, err := measureCase(b, current)
		if err != nil {
			return fmt.Errorf("%s: %w", current.name, err)
		}
		if err := printJSON(os.Stdout, result); err != nil {
			return err
		}
	}
	return nil
}

// benchLogs returns command entries of term 1 with size pseudorandom bytes each.
func benchLogs(entries, size int) []*raft.Log {
	logs := make([]*raft.Log, entries)
	for i := range logs {
		index := uint64(i) + 1
		logs[i] = &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: streamBytes(index, size)}
	}
	return logs
}

// selectCases returns the cases in a comma-separated list of names, or all cases if the list is
// empty.
func selectCases(only string) ([]benchCase, error) {
	if only == "" {
		return benchCases(), nil
	}
	var selected []benchCase
	for name := range strings.SplitSeq(only, ",") {
		before := len(selected)
		for _, current := range benchCases() {
			if current.name == name {
				selected = append(selected, current)
			}
		}
		if len(selected) == before {
			return nil, fmt.Errorf("no part is named %q", name)
		}
	}
	return selected, nil
}

// measureCase runs one case and records its duration.
func measureCase(b *benchmark, current benchCase) (benchResult, error) {
	start := time.Now()
	count, bytes, err := current.run(b)
	return benchResult{current.name, count, bytes, time.Since(start).Nanoseconds()}, err
}

// storeLogs writes all entries to a new file in batches.
func (b *benchmark) storeLogs() (count int, bytes int64, err error) {
	if err := os.MkdirAll(filepath.Dir(b.path), 0o755); err != nil {
		return 0, 0, err
	}
	if err := os.Remove(b.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, 0, err
	}
	store, err := openStore(b.path, storeOptions{noSync: b.noSync})
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	for start := 0; start < len(b.logs); start += b.batchSize {
		if err := store.StoreLogs(b.logs[start:min(start+b.batchSize, len(b.logs))]); err != nil {
			return 0, 0, err
		}
	}
	return len(b.logs), b.dataBytes(), nil
}

// getLog reads every entry from the file that storeLogs wrote.
func (b *benchmark) getLog() (count int, bytes int64, err error) {
	if err := requireFile(b.path); err != nil {
		return 0, 0, err
	}
	store, err := openStore(b.path, readOnlyOptions())
	if err != nil {
		return 0, 0, err
	}
	defer store.Close()
	for _, expected := range b.logs {
		var log raft.Log
		if err := store.GetLog(expected.Index, &log); err != nil {
			return 0, 0, err
		}
		bytes += int64(len(log.Data))
	}
	return len(b.logs), bytes, nil
}

// check runs bbolt's consistency check on the file that storeLogs wrote.
func (b *benchmark) check() (int, int64, error) {
	var problems []string
	if err := checkDB(b.path, &problems); err != nil {
		return 0, 0, err
	}
	if len(problems) > 0 {
		return 0, 0, errors.New(problems[0])
	}
	info, err := os.Stat(b.path)
	if err != nil {
		return 0, 0, err
	}
	return 1, info.Size(), nil
}

// encode encodes every entry with msgpack.
func (b *benchmark) encode() (count int, bytes int64, err error) {
	for _, log := range b.logs {
		encoded, err := encodeMsgpack(log)
		if err != nil {
			return 0, 0, err
		}
		bytes += int64(len(encoded))
	}
	return len(b.logs), bytes, nil
}

// decode decodes the first entry repeatedly, so that encoding adds little time and memory.
func (b *benchmark) decode() (count int, bytes int64, err error) {
	if len(b.logs) == 0 {
		return 0, 0, nil
	}
	encoded, err := encodeMsgpack(b.logs[0])
	if err != nil {
		return 0, 0, err
	}
	for range b.logs {
		var log raft.Log
		if err := decodeMsgpack(encoded, &log); err != nil {
			return 0, 0, err
		}
		bytes += int64(len(encoded))
	}
	return len(b.logs), bytes, nil
}

// configuration encodes a configuration of three voters once per entry.
func (b *benchmark) configuration() (count int, bytes int64, err error) {
	var members raft.Configuration
	for _, name := range []string{"sequencer-1", "sequencer-2", "sequencer-3"} {
		members.Servers = append(members.Servers,
			raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name + ":50050")})
	}
	for range b.logs {
		bytes += int64(len(raft.EncodeConfiguration(members)))
	}
	return len(b.logs), bytes, nil
}

// dataBytes returns the total length of the data of all entries.
func (b *benchmark) dataBytes() (bytes int64) {
	for _, log := range b.logs {
		bytes += int64(len(log.Data))
	}
	return bytes
}
