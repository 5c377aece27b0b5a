// This file implements the write subcommand, which writes stores and snapshots through Raft's own
// calls.

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/hashicorp/raft"
)

// statePlan describes the files to write. The store calls are made in the order of the plan.
type statePlan struct {
	PageSize int  `json:"page_size"`
	NoSync   bool `json:"no_sync"`
	// NewTime sets MsgpackUseNewTimeFormat, which op-conductor leaves unset.
	NewTime bool       `json:"new_time"`
	Nodes   []nodePlan `json:"nodes"`
}

// nodePlan describes the state of one server.
type nodePlan struct {
	Dir       string         `json:"dir"`
	Log       []logEntry     `json:"log"`
	Stable    []stablePlan   `json:"stable"`
	Snapshots []snapshotPlan `json:"snapshots"`
}

// stablePlan is one write to the stable store. It stores Uint64 if that is set, and Bytes
// otherwise.
type stablePlan struct {
	Key    string   `json:"key"`
	Uint64 *uint64  `json:"uint64"`
	Bytes  hexBytes `json:"bytes"`
}

// snapshotPlan describes one snapshot.
type snapshotPlan struct {
	Index              uint64        `json:"index"`
	Term               uint64        `json:"term"`
	Configuration      configuration `json:"configuration"`
	ConfigurationIndex uint64        `json:"configuration_index"`
	Data               hexBytes      `json:"data"`
}

// runWrite executes the plan on standard input.
func runWrite(_ context.Context, args []string) error {
	flags := flag.NewFlagSet("write", flag.ExitOnError)
	_ = flags.Parse(args)
	plan, err := readPlan(os.Stdin)
	if err != nil {
		return err
	}
	return writePlan(plan)
}

// readPlan decodes a plan, and rejects unknown fields.
func readPlan(r io.Reader) (statePlan, error) {
	decoder := json.NewDecoder(r)
	decoder.DisallowUnknownFields()
	var plan statePlan
	if err := decoder.Decode(&plan); err != nil {
		return statePlan{}, fmt.Errorf("plan: %w", err)
	}
	return plan, nil
}

// writePlan writes the state of each server. Like a starting server, it creates missing files and
// adds to existing ones.
func writePlan(plan statePlan) error {
	options := storeOptions{pageSize: plan.PageSize, noSync: plan.NoSync, newTimeFormat: plan.NewTime}
	for _, node := range plan.Nodes {
		if err := writeNode(node, options); err != nil {
			return fmt.Errorf("%s: %w", node.Dir, err)
		}
	}
	return nil
}

// writeNode writes the log, the stable values and the snapshots of one server, in that order.
func writeNode(node nodePlan, options storeOptions) (err error) {
	if err := os.MkdirAll(node.Dir, 0o755); err != nil {
		return err
	}
	stores, err := openStores(node.Dir, options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stores.Close()) }()
	if err := writeLog(stores.log, node.Log); err != nil {
		return err
	}
	if err := writeStable(stores.stable, node.Stable); err != nil {
		return err
	}
	return writeSnapshots(node.Dir, node.Snapshots)
}

// writeLog stores all entries in one transaction. It commits nothing if there are no entries.
func writeLog(store *boltStore, entries []logEntry) error {
	if len(entries) == 0 {
		return nil
	}
	logs := make([]*raft.Log, 0, len(entries))
	for _, entry := range entries {
		logs = append(logs, entry.toRaft())
	}
	return store.StoreLogs(logs)
}

// writeStable stores each value in its own transaction.
func writeStable(store *boltStore, calls []stablePlan) error {
	for _, call := range calls {
		var err error
		if call.Uint64 != nil {
			err = store.SetUint64([]byte(call.Key), *call.Uint64)
		} else {
			err = store.Set([]byte(call.Key), call.Bytes)
		}
		if err != nil {
			return fmt.Errorf("stable key %q: %w", call.Key, err)
		}
	}
	return nil
}

// writeSnapshots writes the snapshots to dir, and retains all of them.
func writeSnapshots(dir string, snapshots []snapshotPlan) error {
	if len(snapshots) == 0 {
		return nil
	}
	store, err := raft.NewFileSnapshotStore(dir, len(snapshots), os.Stderr)
	if err != nil {
		return err
	}
	// The transport only encodes addresses. Nothing is sent.
	_, transport := raft.NewInmemTransport("")
	for _, snapshot := range snapshots {
		sink, err := store.Create(raft.SnapshotVersionMax, snapshot.Index, snapshot.Term,
			snapshot.Configuration.toRaft(), snapshot.ConfigurationIndex, transport)
		if err != nil {
			return err
		}
		if _, err := sink.Write(snapshot.Data); err != nil {
			return errors.Join(err, sink.Cancel())
		}
		if err := sink.Close(); err != nil {
			return err
		}
	}
	return nil
}
