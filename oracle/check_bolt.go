// This file implements the check subcommand, which runs bbolt's consistency check on files.

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"time"
)

// maxProblems limits the output for a file that is corrupt throughout.
const maxProblems = 1000

// checkResult is the output line for one file. Problems holds bbolt's findings, Error says why the
// check could not finish, and Panic says why it crashed.
type checkResult struct {
	File     string   `json:"file"`
	OK       bool     `json:"ok"`
	Problems []string `json:"problems"`
	Error    string   `json:"error,omitempty"`
	Panic    string   `json:"panic,omitempty"`
}

// runCheck checks each file in a child process, and prints one result per file.
func runCheck(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("check", flag.ExitOnError)
	timeout := flags.Duration("time-limit", 10*time.Second, "give up on a file after this `time`")
	child := flags.Bool("child", false, "check one file in the current process (internal)")
	_ = flags.Parse(args)
	if *child {
		return printJSON(os.Stdout, checkFile(flags.Arg(0)))
	}
	if flags.NArg() == 0 {
		return errors.New("expected one file or more")
	}
	var outcome error
	for _, file := range flags.Args() {
		result := checkInChild(ctx, file, *timeout)
		if !result.OK {
			outcome = errProblemFound
		}
		if err := printJSON(os.Stdout, result); err != nil {
			return err
		}
	}
	return outcome
}

// checkInChild checks a file in a child process. bbolt runs its check in a separate goroutine,
// whose panic cannot be recovered, and may never finish if the pages form a cycle.
func checkInChild(ctx context.Context, file string, timeout time.Duration) checkResult {
	result := checkResult{File: file, Problems: []string{}}
	executable, err := os.Executable()
	if err != nil {
		result.Error = err.Error()
		return result
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	command := exec.CommandContext(timeoutCtx, executable, "check", "--child", "--", file)
	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	err = command.Run()
	switch {
	case timeoutCtx.Err() != nil:
		result.Error = fmt.Sprintf("not done after %v", timeout)
	case err != nil:
		result.Panic = panicText(stderr.String(), err)
	default:
		if err := json.Unmarshal(stdout.Bytes(), &result); err != nil {
			result.Error = err.Error()
		}
	}
	return result
}

// panicText extracts the reasons from a Go crash report, without the stack traces. It returns the
// text of err if stderr contains no report.
func panicText(stderr string, err error) string {
	var reasons []string
	for line := range strings.Lines(stderr) {
		for _, prefix := range []string{"panic: ", "fatal error: ", "unexpected fault address ", "[signal "} {
			if strings.HasPrefix(line, prefix) {
				reasons = append(reasons, strings.TrimSpace(line))
			}
		}
	}
	if len(reasons) == 0 {
		return err.Error()
	}
	return strings.Join(reasons, "; ")
}

// checkFile checks a file in the current process, which may crash if the file is corrupt.
func checkFile(file string) checkResult {
	// With Go's default limit, a cyclic tree would use 1 GB of stack before the process crashes.
	debug.SetMaxStack(64 << 20)
	result := checkResult{File: file, Problems: []string{}}
	if err := checkDB(file, &result.Problems); err != nil {
		result.Error = err.Error()
	}
	result.OK = result.Error == "" && len(result.Problems) == 0
	return result
}

// checkDB runs bbolt's check on a file, and appends the findings to problems.
func checkDB(file string, problems *[]string) error {
	if err := requireFile(file); err != nil {
		return err
	}
	db, err := openDB(file, readOnlyOptions())
	if err != nil {
		return err
	}
	err = db.View(func(tx *boltTx) error {
		goroutinesBefore := runtime.NumGoroutine()
		for problem := range tx.Check() {
			if len(*problems) == maxProblems {
				return fmt.Errorf("more than %d problems", maxProblems)
			}
			*problems = append(*problems, problem.Error())
		}
		// The checking goroutine also closes its channel when it panics, just before the process
		// crashes. Wait for it to exit, so that a crash is not reported as success.
		for runtime.NumGoroutine() > goroutinesBefore {
			runtime.Gosched()
		}
		return nil
	})
	if err != nil {
		// The database stays open, because the check is still running after maxProblems.
		return err
	}
	return db.Close()
}
