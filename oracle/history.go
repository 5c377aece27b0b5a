// This file defines the input and output of the history subcommand, which simulates a cluster,
// damages its disks, and boots it again.

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"os"
)

// historyJob is one line of input. It requests either a simulation that ends with damage to the
// disks, or a boot from the disks that a simulation left.
type historyJob struct {
	// Dir contains one directory per server.
	Dir  string `json:"dir"`
	Seed uint64 `json:"seed"`
	// Servers, if positive, selects a fixed scenario with this many voters, which all restart once
	// and commit blocks before and after. Zero selects a random scenario.
	Servers int `json:"servers"`
	// Damage names the fault to inject. If it is empty, a random fault is chosen.
	Damage string `json:"damage"`
	// Boot is nil for a simulation. For a boot, it is the result of the earlier simulation.
	Boot *historyResult `json:"boot"`
	// BootSteps are executed in order during a boot. If there are none, all servers start.
	BootSteps []bootStep `json:"orders"`
	// TimeoutSeconds is the minimum time that a boot waits for a leader, and for the followers to
	// catch up.
	TimeoutSeconds int `json:"patience"`
}

// bootStep is one step of a boot. Its optional actions run in this order: start servers, wait for a
// leader, stop the leader, call an op-conductor RPC method on the current leader, commit blocks.
type bootStep struct {
	Start       []string `json:"start"`
	AwaitLeader bool     `json:"lead"`
	StopLeader  bool     `json:"stop_leader"`
	Method      string   `json:"method"`
	Params      []any    `json:"params"`
	// CommitCount is the number of blocks to commit. If the step starts servers, it first waits
	// until the logs of all running servers end with the same entry.
	CommitCount int `json:"apply"`
}

// historyResult describes a finished simulation.
type historyResult struct {
	// Servers holds the ids of all servers that were ever started.
	Servers []string `json:"servers"`
	// Acked holds the numbers of the blocks whose commit was acknowledged.
	Acked []uint64 `json:"acked"`
	// Damage names the injected fault, and AffectedServers lists the servers that it was applied
	// to.
	Damage          string   `json:"damage"`
	AffectedServers []string `json:"victims"`
	// Steps is a human-readable trace of the simulation.
	Steps []string `json:"steps"`
}

// bootResult describes how the cluster behaved after a boot.
type bootResult struct {
	// StartErrors maps the id of each server that failed to start to its error.
	StartErrors map[string]string `json:"refused"`
	// FirstLeader is the winner of the first election, or empty if no leader was elected.
	FirstLeader string `json:"first"`
	// Acked holds the numbers of all acknowledged blocks, including those of the simulation.
	Acked []uint64 `json:"acked"`
	// Lost holds the acknowledged blocks that the leader no longer has.
	Lost []uint64 `json:"lost"`
	// LostButOnDisk holds the lost blocks that were still on some disk before the boot.
	LostButOnDisk []uint64 `json:"held"`
	// Diverged lists the servers whose applied blocks never became equal to the leader's.
	Diverged []string `json:"apart"`
	// Head is the highest block number that the leader has applied.
	Head uint64 `json:"head"`
	// IsStuck is true if no leader could commit.
	IsStuck bool `json:"stuck"`
	// SurvivesFailover is true if another leader committed after the leader was stopped.
	SurvivesFailover bool `json:"goes_on"`
}

// runHistory reads one JSON job per line, and prints one result per job.
func runHistory(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("history", flag.ExitOnError)
	blocksFile := flags.String("blocks", "",
		"`file` of length-prefixed envelopes to commit, starting at block 1")
	payloadFile := flags.String("payload", "",
		"`file` with one envelope to copy for every block, with wrong hashes; overrides --blocks")
	_ = flags.Parse(args)
	blocks, err := readBlockChain(*blocksFile)
	if *payloadFile != "" {
		blocks = blockChain{}
		blocks.last, err = os.ReadFile(*payloadFile)
	}
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 16<<20)
	for ctx.Err() == nil && lines.Scan() {
		var job historyJob
		if err := json.Unmarshal(lines.Bytes(), &job); err != nil {
			return err
		}
		var result any
		if job.Boot == nil {
			result, err = simulateHistory(job, blocks)
		} else {
			result, err = bootHistory(job, blocks)
		}
		if err != nil {
			return err
		}
		if err := printJSON(os.Stdout, result); err != nil {
			return err
		}
	}
	return lines.Err()
}
