// This file implements the node subcommand, which runs one Raft server with op-conductor's
// settings.

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// nodeFlags holds the command-line options of the node subcommand.
type nodeFlags struct {
	id, dir, bind, advertise, http  string
	heartbeat, election, lease      time.Duration
	snapshotInterval, runFor        time.Duration
	snapshotThreshold, trailingLogs uint64
	exitOnLeader                    bool
	snapshotLikeOpConductor         bool
}

// parseNodeFlags parses the options. The defaults are those of op-conductor v1.19 (flags/flags.go,
// and consensus/raft.go NewRaftConsensus).
func parseNodeFlags(args []string) (nodeFlags, error) {
	var options nodeFlags
	flags := flag.NewFlagSet("node", flag.ExitOnError)
	flags.StringVar(&options.id, "id", "", "server `id` (required)")
	flags.StringVar(&options.dir, "dir", "",
		"storage `directory`: the state is in its subdirectory named after the id (required)")
	flags.StringVar(&options.bind, "bind", "0.0.0.0:50050", "`address` to listen on for raft")
	flags.StringVar(&options.advertise, "advertise", "",
		"`host:port` that the others dial, resolved at start; default: the address bound")
	flags.StringVar(&options.http, "http", "", "`address` of the HTTP control; default: none")
	flags.DurationVar(&options.heartbeat, "heartbeat-timeout", time.Second, "raft's HeartbeatTimeout")
	flags.DurationVar(&options.election, "election-timeout", time.Second, "raft's ElectionTimeout")
	flags.DurationVar(&options.lease, "lease-timeout", 500*time.Millisecond, "raft's LeaderLeaseTimeout")
	flags.DurationVar(&options.snapshotInterval, "snapshot-interval", 120*time.Second,
		"raft's SnapshotInterval")
	flags.Uint64Var(&options.snapshotThreshold, "snapshot-threshold", 8192, "raft's SnapshotThreshold")
	flags.Uint64Var(&options.trailingLogs, "trailing-logs", 10240, "raft's TrailingLogs")
	flags.DurationVar(&options.runFor, "run-for", 0, "stop after this `time`; 0: never")
	flags.BoolVar(&options.exitOnLeader, "exit-on-leader", false,
		"exit with status 9 at the moment of becoming leader")
	flags.BoolVar(&options.snapshotLikeOpConductor, "snapshot-like-op-conductor", false,
		"store only the last command in snapshots, as op-conductor does")
	_ = flags.Parse(args)
	if options.id == "" || options.dir == "" {
		return options, errors.New("--id and --dir are required")
	}
	return options, nil
}

// runNode runs a server until it gets a signal or --run-for has passed.
func runNode(ctx context.Context, args []string) error {
	options, err := parseNodeFlags(args)
	if err != nil {
		return err
	}
	if options.runFor > 0 {
		timeoutCtx, cancel := context.WithTimeout(ctx, options.runFor)
		defer cancel()
		ctx = timeoutCtx
	}
	n, err := startNode(options, newEventLog(os.Stdout, options.id))
	if err != nil {
		return err
	}
	if options.http != "" {
		if err := n.serveHTTP(options.http); err != nil {
			return errors.Join(err, n.stop())
		}
	}
	n.watchConfiguration(ctx)
	return n.stop()
}

// node is a running Raft server on a TCP transport.
type node struct {
	raft      *raft.Raft
	transport *raft.NetworkTransport
	stores    *serverStores
	fsm       *fsm
	eventLog  *eventLog
}

// startNode opens the stores, starts Raft, and emits the "started" event.
func startNode(options nodeFlags, events *eventLog) (*node, error) {
	dir := filepath.Join(options.dir, options.id)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	stores, err := openStores(dir, storeOptions{})
	if err != nil {
		return nil, err
	}
	stateMachine := &fsm{eventLog: events, snapshotOnlyLastCommand: options.snapshotLikeOpConductor}
	n := &node{stores: stores, fsm: stateMachine, eventLog: events}
	if err := n.startRaft(options, dir); err != nil {
		return nil, errors.Join(err, stores.Close())
	}
	events.emit("started", jsonObject{"address": n.transport.LocalAddr(),
		"last_index": n.raft.LastIndex(), "term": n.currentTerm()})
	return n, nil
}

// startRaft creates the snapshot store and the transport, and starts Raft with them.
func (n *node) startRaft(options nodeFlags, dir string) error {
	notify := make(chan bool)
	config := options.raftConfig(n.newLogger(options.exitOnLeader), notify)
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, 1, config.Logger)
	if err != nil {
		return err
	}
	advertised, err := resolveAdvertised(options.advertise)
	if err != nil {
		return err
	}
	n.transport, err = raft.NewTCPTransportWithLogger(options.bind, advertised, 10, 5*time.Second,
		config.Logger)
	if err != nil {
		return err
	}
	n.raft, err = raft.NewRaft(config, n.fsm, n.stores.log, n.stores.stable, snapshots, n.transport)
	if err != nil {
		return errors.Join(err, n.transport.Close())
	}
	n.observe(notify)
	return nil
}

// raftConfig returns the Raft settings that the options select.
func (options nodeFlags) raftConfig(logger hclog.Logger, notify chan bool) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(options.id)
	config.HeartbeatTimeout = options.heartbeat
	config.ElectionTimeout = options.election
	config.LeaderLeaseTimeout = options.lease
	config.SnapshotInterval = options.snapshotInterval
	config.SnapshotThreshold = options.snapshotThreshold
	config.TrailingLogs = options.trailingLogs
	config.ShutdownOnRemove = false
	config.Logger = logger
	config.NotifyCh = notify
	return config
}

// resolveAdvertised resolves an address as op-conductor resolves --consensus.advertised. For an
// empty address it returns nil, which makes Raft advertise the bound address.
func resolveAdvertised(advertise string) (net.Addr, error) {
	if advertise == "" {
		return nil, nil
	}
	address, err := net.ResolveTCPAddr("tcp", advertise)
	if err != nil {
		return nil, fmt.Errorf("resolve the advertised address %q: %w", advertise, err)
	}
	return address, nil
}

// currentTerm returns the term in the stable store, or 0 if it cannot be read. Raft stores a term
// before acting on it. Raft itself is not queried, because version 1.6 has no method for the term
// and because the log sink runs inside Raft's own calls.
func (n *node) currentTerm() uint64 {
	term, err := n.stores.stable.GetUint64(currentTermKey)
	if err != nil {
		return 0
	}
	return term
}

// stop shuts down the server and emits the "stopped" event.
func (n *node) stop() error {
	err := errors.Join(n.raft.Shutdown().Error(), n.transport.Close(), n.stores.Close())
	n.eventLog.emit("stopped", nil)
	return err
}
