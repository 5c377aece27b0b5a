// Command broken wraps a real op-conductor and adds one defect, so that tests can check that the gate detects it.
//
// Usage: broken DEFECT [op-conductor flags]. The real program must be at /main, as in the images that the gate builds.
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const (
	conductorPath = "/main"
	// crashBlockCount is more blocks than the gate commits without --soak.
	crashBlockCount = 4
	requiredFlag    = "--cluster.name=prod"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: broken DEFECT [op-conductor flags]")
	}
	defect, args := os.Args[1], os.Args[2:]
	if slices.Contains(args, "--help") {
		execConductor(args)
	}
	directory := filepath.Join(flagValue(args, "raft.storage.dir"), flagValue(args, "raft.server.id"))

	switch defect {
	case "wipes-always":
		exitOnError(os.RemoveAll(directory))
		execConductor(args)
	case "wipes-once":
		removeOnce(directory, directory)
		execConductor(args)
	case "wipes-term-once":
		removeOnce(directory, filepath.Join(directory, "raft-stable.db"))
		execConductor(args)
	case "never-healthy":
		execConductor(append(args, "--healthcheck.min-peer-count=1000"))
	case "crashes-at-shutdown":
		runConductor(args, os.Stdout, os.Stderr)
		panic("close of closed channel")
	case "crashes-later":
		reader, writer := io.Pipe()
		go crashAfterBlocks(reader)
		runConductor(args, writer, os.Stderr)
	case "no-raft-log":
		// Raft logs to standard error, and op-conductor to standard output.
		runConductor(args, os.Stdout, io.Discard)
	case "requires-flag":
		index := slices.Index(args, requiredFlag)
		if index < 0 {
			log.Fatal("missing ", requiredFlag)
		}
		execConductor(slices.Delete(args, index, index+1))
	default:
		log.Fatalf("unknown defect %q", defect)
	}
}

// execConductor replaces this process with op-conductor.
func execConductor(args []string) {
	exitOnError(syscall.Exec(conductorPath, append([]string{conductorPath}, args...), os.Environ()))
}

// runConductor runs op-conductor as a child, forwards SIGTERM to it, and returns after it has exited cleanly.
func runConductor(args []string, stdout, stderr io.Writer) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	command := exec.Command(conductorPath, args...)
	command.Stdout = stdout
	command.Stderr = stderr
	exitOnError(command.Start())
	go func() {
		exitOnError(command.Process.Signal(<-signals))
	}()
	exitOnError(command.Wait())
}

// removeOnce removes path unless a marker in the server's directory shows that an earlier start has done so.
func removeOnce(directory, path string) {
	marker := filepath.Join(directory, "migrated")
	if _, err := os.Stat(marker); err == nil {
		return
	}
	exitOnError(os.RemoveAll(path))
	exitOnError(os.MkdirAll(directory, 0o755))
	exitOnError(os.WriteFile(marker, nil, 0o644))
}

// crashAfterBlocks copies op-conductor's log to standard output, and panics once it shows crashBlockCount blocks.
func crashAfterBlocks(output io.Reader) {
	blockCount := 0
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		fmt.Println(lines.Text())
		if strings.Contains(lines.Text(), "applying new unsafe head") {
			blockCount++
		}
		if blockCount == crashBlockCount {
			panic("index out of range")
		}
	}
}

// flagValue returns the value of --name=value in args.
func flagValue(args []string, name string) string {
	for _, arg := range args {
		if value, found := strings.CutPrefix(arg, "--"+name+"="); found {
			return value
		}
	}
	log.Fatalf("missing --%s", name)
	return ""
}

func exitOnError(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
