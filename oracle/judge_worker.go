// This file implements the judge subcommand, which tests in a child process whether Raft can use
// the directory of a server.

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"
)

// directoryResult says whether bbolt, raft-boltdb and Raft accept a server's directory, and
// otherwise which step failed first.
type directoryResult struct {
	Dir   string `json:"dir"`
	OK    bool   `json:"ok"`
	Step  string `json:"step,omitempty"`
	Error string `json:"error,omitempty"`
}

// maxChildMemory limits the address space of the child process, so that a corrupt length cannot
// exhaust the host's memory.
const maxChildMemory = 8 << 30

// runJudge reads one directory per line, and prints one result per directory.
func runJudge(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("judge", flag.ExitOnError)
	timeout := flags.Duration("time-limit", 10*time.Second, "give up on a directory after this `time`")
	child := flags.Bool("child", false, "validate in the current process (internal)")
	_ = flags.Parse(args)
	if *child {
		return runValidationChild(os.Stdin, os.Stdout)
	}
	worker := &validationWorker{timeout: *timeout}
	defer worker.stop()
	lines := bufio.NewScanner(os.Stdin)
	for ctx.Err() == nil && lines.Scan() {
		result, err := worker.validate(ctx, lines.Text())
		if err != nil {
			return err
		}
		if err := printJSON(os.Stdout, result); err != nil {
			return err
		}
	}
	return lines.Err()
}

// validationWorker validates directories in a child process, which it reuses until a directory
// fails. A child is needed because a panic in a goroutine of bbolt or Raft ends the process, and
// because a cycle of pages may cause an endless loop.
type validationWorker struct {
	timeout time.Duration
	child   *exec.Cmd
	stdin   io.WriteCloser
	stdout  *bufio.Reader
	stderr  bytes.Buffer
}

// start starts the child process.
func (w *validationWorker) start(ctx context.Context) error {
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	w.child = exec.CommandContext(ctx, executable, "judge", "--child")
	w.stderr.Reset()
	w.child.Stderr = &w.stderr
	if w.stdin, err = w.child.StdinPipe(); err != nil {
		return err
	}
	stdout, err := w.child.StdoutPipe()
	if err != nil {
		return err
	}
	w.stdout = bufio.NewReader(stdout)
	return w.child.Start()
}

// stop kills the child process, if there is one.
func (w *validationWorker) stop() {
	if w.child != nil {
		_ = w.stdin.Close()
		_ = w.child.Process.Kill()
		_ = w.child.Wait()
		w.child = nil
	}
}

// validate validates a temporary copy of dir, because the steps write to it. The copy is removed
// even if the child crashes.
func (w *validationWorker) validate(ctx context.Context, dir string) (result directoryResult, err error) {
	scratch, err := os.MkdirTemp("", "judge-")
	if err != nil {
		return directoryResult{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	dirCopy := filepath.Join(scratch, filepath.Base(dir))
	if err := os.CopyFS(dirCopy, os.DirFS(dir)); err != nil {
		return directoryResult{}, err
	}
	result, err = w.validateInChild(ctx, dirCopy)
	result.Dir = dir
	return result, err
}

// validateInChild sends dir to the child and returns its result. A crash or a timeout of the child
// is reported as a failure of the step that was running.
func (w *validationWorker) validateInChild(ctx context.Context, dir string) (directoryResult, error) {
	if w.child == nil {
		if err := w.start(ctx); err != nil {
			return directoryResult{}, err
		}
	}

	timer := time.AfterFunc(w.timeout, func() { _ = w.child.Process.Kill() })
	result, err := w.requestResult(dir)
	timedOut := !timer.Stop()
	if err == nil {
		// After a failure, a leftover goroutine could crash the child during the next directory.
		if timedOut || !result.OK {
			w.stop()
		}
		return result, nil
	}

	exitErr := w.child.Wait()
	w.child = nil
	if ctx.Err() != nil {
		return directoryResult{}, ctx.Err()
	}
	if timedOut {
		result.Error = fmt.Sprintf("not done after %v", w.timeout)
		return result, nil
	}
	if exitErr == nil {
		exitErr = err
	}
	result.Error = panicText(w.stderr.String(), exitErr)
	return result, nil
}

// requestResult sends dir to the child, which prints the name of each step as it begins, and then
// the result. If the output ends early, the returned result names the last step that began.
func (w *validationWorker) requestResult(dir string) (directoryResult, error) {
	result := directoryResult{Dir: dir}
	if _, err := fmt.Fprintln(w.stdin, dir); err != nil {
		return result, err
	}
	for !result.OK && result.Error == "" {
		line, err := w.stdout.ReadBytes('\n')
		if err != nil {
			return result, err
		}
		if err := json.Unmarshal(line, &result); err != nil {
			return result, err
		}
	}
	return result, nil
}

// runValidationChild is the main loop of the child process. It validates, and thereby modifies,
// each directory that is named on a line of in.
func runValidationChild(in io.Reader, out io.Writer) error {
	debug.SetMaxStack(64 << 20)
	if err := syscall.Setrlimit(syscall.RLIMIT_AS, &syscall.Rlimit{Cur: maxChildMemory, Max: maxChildMemory}); err != nil {
		return err
	}
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		if err := validateDirectory(lines.Text(), out); err != nil {
			return err
		}
	}
	return lines.Err()
}

// validateDirectory prints the name of each step before running it, and finally prints the result.
func validateDirectory(dir string, out io.Writer) error {
	for _, step := range validationSteps() {
		if err := printJSON(out, jsonObject{"step": step.name}); err != nil {
			return err
		}
		if err := catchPanic(func() error { return step.run(dir) }); err != nil {
			return printJSON(out, directoryResult{Dir: dir, Step: step.name, Error: err.Error()})
		}
	}
	return printJSON(out, directoryResult{Dir: dir, OK: true, Step: "done"})
}
