// Command broken wraps a real op-conductor and adds one defect, so that tests can check that the gate detects it.
//
// Usage: broken DEFECT [op-conductor flags]. The real program must be at /main, as in the images that the gate builds.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

const conductorPath = "/main"

// release is one start of op-conductor, which a defect changes before it runs.
type release struct {
	args           []string
	stdout, stderr io.Writer
	// afterExit runs when op-conductor has exited cleanly.
	afterExit      func()
	ignoresSIGTERM bool
}

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: broken DEFECT [op-conductor flags]")
	}
	addDefect, isKnown := defects[os.Args[1]]
	if !isKnown {
		addDefect, isKnown = historicalDefects[os.Args[1]]
	}
	if !isKnown {
		addDefect, isKnown = interfaceDefects[os.Args[1]]
	}
	addHelpDefect, changesHelp := helpDefects[os.Args[1]]
	if changesHelp {
		addDefect = addHelpDefect
	} else if !isKnown {
		log.Fatalf("unknown defect %q", os.Args[1])
	}
	r := &release{args: os.Args[2:], stdout: os.Stdout, stderr: os.Stderr, afterExit: func() {}}
	if changesHelp || !slices.Contains(r.args, "--help") {
		addDefect(r)
	}
	r.run()
	r.afterExit()
}

// run runs op-conductor as a child, forwards SIGTERM to it, and returns after it has exited cleanly.
func (r *release) run() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	command := exec.Command(conductorPath, r.args...)
	command.Stdout = r.stdout
	command.Stderr = r.stderr
	exitOnError(command.Start())
	if !r.ignoresSIGTERM {
		go func() { exitOnError(command.Process.Signal(<-signals)) }()
	}
	if command.Wait() != nil {
		os.Exit(command.ProcessState.ExitCode())
	}
}

// flag returns the value of the first --name=value, which is the one that the gate passed.
func (r *release) flag(name string) string {
	for _, arg := range r.args {
		if value, found := strings.CutPrefix(arg, "--"+name+"="); found {
			return value
		}
	}
	log.Fatalf("missing --%s", name)
	return ""
}

// setFlag overrides a flag, because the last value of a repeated flag wins.
func (r *release) setFlag(name, value string) {
	r.args = append(r.args, "--"+name+"="+value)
}

// replaceInHelp replaces each match of a regular expression in the output of --help.
func (r *release) replaceInHelp(pattern, replacement string) {
	if !slices.Contains(r.args, "--help") {
		return
	}
	var help strings.Builder
	r.stdout = &help
	r.afterExit = func() { fmt.Print(regexp.MustCompile(pattern).ReplaceAllString(help.String(), replacement)) }
}

// rejectFlags exits if an argument matches a regular expression, as a release without that flag does.
func (r *release) rejectFlags(pattern string) {
	if index := slices.IndexFunc(r.args, regexp.MustCompile(pattern).MatchString); index >= 0 {
		log.Fatal("flag provided but not defined: ", r.args[index])
	}
}

// path returns the path of a file in the server's directory.
func (r *release) path(name string) string {
	return filepath.Join(r.flag("raft.storage.dir"), r.flag("raft.server.id"), name)
}

func exitOnError(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
