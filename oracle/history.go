package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"os"
)

// historyJob asks for one of two things: a cluster's history that ends with something done to its disks, or the boot of
// what is left.
type historyJob struct {
	// Dir holds the servers' directories.
	Dir  string `json:"dir"`
	Seed uint64 `json:"seed"`
	// Servers asks for a short life of so many voters: all restart once, with commands before and after. 0: a random one.
	Servers int `json:"servers"`
	// Damage is what happens to the disks; empty: one is chosen.
	Damage string `json:"damage"`
	// Boot is nil for a history, and its answer for the boot.
	Boot *historyMade `json:"boot"`
	// Orders are done one after the other at the boot; without any, all servers start.
	Orders []historyOrder `json:"orders"`
	// Patience is how many seconds a boot waits at least for a leader, and for the others to have what that has.
	Patience int `json:"patience"`
}

// historyOrder starts servers, waits until one leads, stops that, calls op-conductor's RPC on the one that leads then, and commits commands.
type historyOrder struct {
	Start      []string `json:"start"`
	Lead       bool     `json:"lead"`
	StopLeader bool     `json:"stop_leader"`
	Method     string   `json:"method"`
	Params     []any    `json:"params"`
	// Apply is how many more commands are committed. If servers were started, all agree before.
	Apply int `json:"apply"`
}

// historyMade is what a history leaves.
type historyMade struct {
	// Servers that were ever started, and may be again, by id.
	Servers []string `json:"servers"`
	// Acked are the numbers of the commands that were acknowledged.
	Acked []uint64 `json:"acked"`
	// Damage is what was done to the disks, and Victims to whose.
	Damage  string   `json:"damage"`
	Victims []string `json:"victims"`
	// Steps of the history, for people.
	Steps []string `json:"steps"`
}

// historyBooted is what the real cluster made of it.
type historyBooted struct {
	// Refused are servers that did not start, and why.
	Refused map[string]string `json:"refused"`
	// First is the server that led first; empty when none led.
	First string `json:"first"`
	// Acked are the numbers of all commands that were acknowledged, also before.
	Acked []uint64 `json:"acked"`
	// Lost are acknowledged commands that the cluster doesn't have any more.
	Lost []uint64 `json:"lost"`
	// Held are those of the lost that some disk still had before the boot: the others left no trace.
	Held []uint64 `json:"held"`
	// Apart are servers that never got what the leader has, or have something else.
	Apart []string `json:"apart"`
	// Head is the highest block that the leader has.
	Head uint64 `json:"head"`
	// Stuck says that no leader could commit.
	Stuck bool `json:"stuck"`
	// GoesOn says that others led and committed after the leader was lost.
	GoesOn bool `json:"goes_on"`
}

// runHistory answers jobs, one JSON object a line.
func runHistory(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("history", flag.ExitOnError)
	file := flags.String("blocks", "", "`file` with the blocks that are committed, from number 1 on, each envelope after its length")
	payload := flags.String("payload", "", "`file` with one envelope that all blocks are like, in place of --blocks: their hashes are wrong")
	_ = flags.Parse(args)
	blocks, err := readChain(*file)
	if *payload != "" {
		blocks = chain{}
		blocks.last, err = os.ReadFile(*payload)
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
		var answer any
		if job.Boot == nil {
			answer, err = makeHistory(job, blocks)
		} else {
			answer, err = bootHistory(job, blocks)
		}
		if err != nil {
			return err
		}
		if err := printJSON(os.Stdout, answer); err != nil {
			return err
		}
	}
	return lines.Err()
}
