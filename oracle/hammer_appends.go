// This file implements the hammer subcommand, which appends to a log continuously, so that tests
// can read files that are being written.

package main

import (
	"context"
	"errors"
	"flag"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

// hammerFlags holds the command-line options of the hammer subcommand.
type hammerFlags struct {
	dir        string
	entrySize  int
	batchSize  int
	interval   time.Duration
	runFor     time.Duration
	maxEntries uint64
}

// runHammer opens the stores and appends to them until --run-for has passed.
func runHammer(ctx context.Context, args []string) (err error) {
	var options hammerFlags
	flags := flag.NewFlagSet("hammer", flag.ExitOnError)
	flags.StringVar(&options.dir, "dir", "", "the server's `directory` (required)")
	flags.IntVar(&options.entrySize, "entries-size", 1024, "`bytes` per command")
	flags.IntVar(&options.batchSize, "batch", 1, "entries per transaction")
	flags.DurationVar(&options.interval, "interval", 10*time.Millisecond,
		"`time` between transactions; 0: none")
	flags.DurationVar(&options.runFor, "run-for", 10*time.Second, "stop after this `time`")
	flags.Uint64Var(&options.maxEntries, "truncate-front", 0,
		"keep at most this `number` of entries, as raft does after a snapshot; 0: all")
	_ = flags.Parse(args)
	if options.dir == "" || options.batchSize < 1 {
		return errors.New("--dir and a --batch of at least 1 are required")
	}
	if err := os.MkdirAll(options.dir, 0o755); err != nil {
		return err
	}
	stores, err := openStores(options.dir, storeOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stores.Close()) }()
	timeoutCtx, cancel := context.WithTimeout(ctx, options.runFor)
	defer cancel()
	return appendContinuously(timeoutCtx, stores, options)
}

// appendContinuously extends the log until ctx is done. It prints the last index once per second
// and before it returns.
func appendContinuously(ctx context.Context, stores *serverStores, options hammerFlags) error {
	last, err := stores.log.LastIndex()
	if err != nil {
		return err
	}
	term, err := stores.readTerm(currentTermKey)
	if err != nil {
		return err
	}
	lastReport := time.Now()
	for round := 0; ctx.Err() == nil; round++ {
		// As in Raft, a term is written to the stable store before any entry uses it.
		if round%10 == 0 {
			term++
			if err := stores.stable.SetUint64(currentTermKey, term); err != nil {
				return err
			}
		}
		if last, err = appendBatch(stores, options, last, term); err != nil {
			return err
		}
		if time.Since(lastReport) >= time.Second {
			lastReport = time.Now()
			if err := printJSON(os.Stdout, jsonObject{"last_index": last}); err != nil {
				return err
			}
		}
		sleepUnlessCanceled(ctx, options.interval)
	}
	return printJSON(os.Stdout, jsonObject{"last_index": last, "done": true})
}

// appendBatch appends one batch, trims the log to its maximum length, and returns the new last
// index.
func appendBatch(stores *serverStores, options hammerFlags, last, term uint64) (uint64, error) {
	logs := make([]*raft.Log, options.batchSize)
	for i := range logs {
		last++
		logs[i] = &raft.Log{
			Index:      last,
			Term:       term,
			Type:       raft.LogCommand,
			Data:       streamBytes(last, options.entrySize),
			AppendedAt: time.Now(),
		}
	}
	if err := stores.log.StoreLogs(logs); err != nil {
		return last, err
	}
	return last, truncateFront(stores.log, last, options.maxEntries)
}

// truncateFront deletes the oldest entries so that at most maxEntries remain. Zero means no limit.
func truncateFront(store *boltStore, last, maxEntries uint64) error {
	if maxEntries == 0 || last <= maxEntries {
		return nil
	}
	first, err := store.FirstIndex()
	if err != nil || first > last-maxEntries {
		return err
	}
	return store.DeleteRange(first, last-maxEntries)
}

// sleepUnlessCanceled waits until interval has passed or ctx is done.
func sleepUnlessCanceled(ctx context.Context, interval time.Duration) {
	if interval == 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(interval):
	}
}
