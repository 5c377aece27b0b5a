// Command oracle performs the operations of op-conductor-init with the real hashicorp/raft,
// raft-boltdb and bbolt libraries. Tests run both programs on the same input and compare the
// results, which the oracle prints to standard output as JSON. Diagnostics go to standard error.
// The exit status is 0 for success, 1 if a check found a problem, and 2 if the check could not run.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// errProblemFound means that a subcommand completed, and that its output reports a problem.
var errProblemFound = errors.New("found something wrong")

// subcommand is one entry of the command-line interface.
type subcommand struct {
	name    string
	summary string
	run     func(ctx context.Context, args []string) error
}

func subcommands() []subcommand {
	return []subcommand{
		{"write", "write stores and snapshots from a JSON plan on stdin", runWrite},
		{"read", "print the stores of a server's directory", runRead},
		{"check", "run bbolt's own check on files", runCheck},
		{"judge", "test whether Raft can use the directories listed on stdin", runJudge},
		{"history", "simulate clusters, disk faults and restarts from JSON jobs on stdin", runHistory},
		{"puts", "write bolt files from sequences of puts on stdin", runPuts},
		{"node", "run one raft node", runNode},
		{"hammer", "append to the stores of a directory without pause", runHammer},
		{"bench", "benchmark the log store and its codec", runBench},
		{"version", "print the versions of the linked Go modules", runVersion},
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status := run(ctx, os.Args[1:])
	stop()
	os.Exit(status)
}

// run dispatches to the subcommand that args names, and returns the exit status.
func run(ctx context.Context, args []string) int {
	if len(args) > 0 {
		for _, command := range subcommands() {
			if command.name == args[0] {
				return exitStatus(command.run(ctx, args[1:]))
			}
		}
	}
	fmt.Fprintln(os.Stderr, "usage: oracle SUBCOMMAND [FLAGS]; oracle SUBCOMMAND -h shows the flags")
	for _, command := range subcommands() {
		fmt.Fprintf(os.Stderr, "  %-8s %s\n", command.name, command.summary)
	}
	return 2
}

// exitStatus maps the result of a subcommand to an exit status, and prints unexpected errors.
func exitStatus(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errProblemFound):
		return 1
	default:
		fmt.Fprintln(os.Stderr, "oracle:", err)
		return 2
	}
}

// printJSON writes value as one line of JSON.
func printJSON(w io.Writer, value any) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}
