// This file lists the defects. tests/oracle/gate_defects.rs names the check that must detect each one.

package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// crashBlockCount is more blocks than the gate commits before its soak check.
	crashBlockCount = 4
	// generatedLogLen is an upper bound for the entries in a log that has not been used.
	generatedLogLen = 5
	requiredFlag    = "--cluster.name=prod"
	chainFlags      = `--(network|rollup\.config)`
	commitMethod    = "conductor_commitUnsafePayload"
)

var (
	transactionList = regexp.MustCompile(`"transactions":\[[^]]*\]`)
	blockNumber     = regexp.MustCompile(`"blockNumber":"\w+"`)
)

// helpDefects also apply to a start with --help.
var helpDefects = map[string]func(*release){
	"renames-proxy-flag": func(r *release) {
		r.replaceInHelp(`rpc\.enable-proxy`, "rpc.proxy")
		r.rejectFlags(`--rpc\.enable-proxy`)
	},
	"hides-chain-flags": func(r *release) { r.replaceInHelp(chainFlags+" value.*", "") },
	"lacks-chain-flags": func(r *release) {
		r.replaceInHelp(chainFlags+" value.*", "")
		r.rejectFlags(chainFlags)
		// The wrapped release still needs a chain.
		r.setFlag("network", "op-mainnet")
	},
	"renames-advertised-flag": func(r *release) {
		r.replaceInHelp(`consensus\.advertised`, "consensus.public")
		r.rejectFlags(`--consensus\.advertised`)
	},
	"changes-default-port": func(r *release) { r.replaceInHelp(`default: 8545`, "default: 8547") },
	"renames-variable":     func(r *release) { r.replaceInHelp("_PAUSED", "_START_PAUSED") },
	"unlisted-before-isthmus": func(r *release) {
		r.replaceInHelp(`v0\.9\.4`, "v0.0.1")
		if !slices.Contains(r.args, "--help") {
			historicalDefects["lacks-isthmus"](r)
		}
	},
	// These releases have the bugs of v0.9.4 under another version.
	"reports-v0.9.9":          func(r *release) { r.replaceInHelp(`v0\.9\.4`, "v0.9.9") },
	"reports-unknown-version": func(r *release) { r.replaceInHelp(`v0\.9\.4`, "fork") },
	"reports-v0.9.8-and-renames-threshold": func(r *release) {
		r.replaceInHelp(`(?s)v0\.9\.4(.*)snapshot-threshold`, "v0.9.8${1}snapshot-limit")
		r.rejectFlags(`--raft\.snapshot-threshold`)
	},
	"reports-v0.3.0": func(r *release) {
		r.replaceInHelp(`v0\.9\.4`, "v0.3.0")
		// That release must resolve this name, and the test containers have no name server.
		if hosts, _ := os.ReadFile("/etc/hosts"); !bytes.Contains(hosts, []byte("bootnode.conduit.xyz")) {
			panic("invalid node: lookup failed")
		}
	},
}

var defects = map[string]func(*release){
	// These releases work, but they are unusual.
	"no-raft-log": func(r *release) { r.stderr = io.Discard },
	"requires-flag": func(r *release) {
		index := slices.Index(r.args, requiredFlag)
		if index < 0 {
			log.Fatal("missing ", requiredFlag)
		}
		r.args = slices.Delete(r.args, index, index+1)
	},
	"pauses-with-bootstrap": func(r *release) {
		if os.Getenv("OP_CONDUCTOR_RAFT_BOOTSTRAP") == "true" && !slices.Contains(r.args, "--raft.bootstrap=false") {
			r.setFlag("paused", "true")
		}
	},
	"supplies-missing-blocks": func(r *release) {
		r.onMissingBlocks(func(_, opNode call, blocks []any) {
			for _, block := range blocks {
				opNode.send("admin_postUnsafePayload", block)
			}
		})
	},
	"hands-over-when-behind": func(r *release) {
		r.onMissingBlocks(func(conductor, _ call, _ []any) { conductor.send("conductor_transferLeader") })
	},
	"runs-on-slow-host": func(r *release) {
		r.interceptAPI(commitMethod, func(c call) reply {
			if len(c.Params) > 1<<20 {
				time.Sleep(3 * time.Second)
			}
			response := c.forward()
			if response.Error != nil {
				// A leader without a quorum has stepped down before the block arrives.
				return failure("node is not the leader")
			}
			return response
		})
	},

	// The process.
	"exits-at-start":      func(*release) { log.Fatal("cannot start") },
	"crashes-at-shutdown": func(r *release) { r.afterExit = func() { panic("close of closed channel") } },
	"ignores-sigterm":     func(r *release) { r.ignoresSIGTERM = true },
	"crashes-later": func(r *release) {
		reader, writer := io.Pipe()
		go crashAfterBlocks(reader)
		r.stdout = writer
	},
	"starts-only-once": func(r *release) {
		if r.mark("started") {
			log.Fatal("the directory has been used")
		}
	},

	// Storage.
	"wipes-always": func(r *release) { exitOnError(os.RemoveAll(r.path(""))) },
	"wipes-once": func(r *release) {
		if !r.mark("migrated") {
			exitOnError(os.RemoveAll(r.path("")))
			r.mark("migrated")
		}
	},
	"wipes-term-once": func(r *release) {
		if !r.mark("migrated") {
			exitOnError(os.Remove(r.path(stableFile)))
		}
	},
	"uses-other-log-store": func(r *release) { r.moveState(r.path("raft-wal")) },
	"moves-directory": func(r *release) {
		r.moveState(filepath.Join(r.flag("raft.storage.dir"), "raft"))
		exitOnError(os.RemoveAll(r.path("")))
	},
	"forgets-vote":      func(r *release) { r.deleteVote() },
	"never-stores-vote": func(r *release) { r.afterExit = r.deleteVote },
	"loses-entry-in-crash": func(r *release) {
		if r.hasCrashed() {
			r.deleteLastEntry()
		}
	},
	"keeps-lock-after-crash": func(r *release) {
		if r.hasCrashed() {
			log.Fatal("the directory is locked")
		}
	},
	"needs-file-outside-backup": func(r *release) {
		if !r.mark("index") && r.lastIndex() > generatedLogLen {
			log.Fatal("the index file is missing")
		}
	},

	// Snapshots.
	"never-snapshots":           func(r *release) { r.setFlag("raft.snapshot-threshold", "1000000") },
	"never-compacts":            func(r *release) { r.setFlag("raft.trailing-logs", "1000000") },
	"keeps-no-trailing-entries": func(r *release) { r.setFlag("raft.trailing-logs", "1") },
	"cannot-start-on-snapshot": func(r *release) {
		if snapshots, _ := filepath.Glob(r.path("snapshots/*/state.bin")); len(snapshots) > 0 {
			log.Fatal("cannot restore ", snapshots[0])
		}
	},
	"refuses-snapshots": func(r *release) {
		r.refuseRaftRequests(func(kind rpcType, _ peer) bool { return kind == installSnapshot })
	},

	// Elections.
	"stays-loyal-to-first-leader": func(r *release) {
		// A transfer of leadership still works, because it skips the pre-vote.
		var hasFollowed atomic.Bool
		r.refuseRaftRequests(func(kind rpcType, _ peer) bool {
			if kind == appendEntries {
				hasFollowed.Store(true)
			}
			return kind == requestPreVote && hasFollowed.Load()
		})
	},
	"refuses-leadership": func(r *release) {
		r.refuseRaftRequests(func(kind rpcType, _ peer) bool { return kind == timeoutNow })
	},

	// Mixed releases.
	"refuses-old-entries":    func(r *release) { r.refuseFromOldRelease(appendEntries) },
	"refuses-old-transfers":  func(r *release) { r.refuseFromOldRelease(timeoutNow) },
	"refuses-old-candidates": func(r *release) { r.refuseFromOldRelease(requestPreVote) },
	"refuses-old-snapshots":  func(r *release) { r.refuseFromOldRelease(installSnapshot) },

	// Health checks.
	"never-healthy":        func(r *release) { r.setFlag("healthcheck.min-peer-count", "1000") },
	"never-checks-health":  func(r *release) { r.setFlag("healthcheck.interval", "86400") },
	"ignores-stalled-head": func(r *release) { r.setFlag("healthcheck.unsafe-interval", "86400") },
	"ignores-safe-head":    func(r *release) { r.setFlag("healthcheck.safe-enabled", "false") },
	"waits-for-builder":    func(r *release) { r.setFlag("rollup-boost.healthcheck-timeout", "0s") },
	"waits-for-builder-json": func(r *release) {
		if slices.Contains(r.args, "--rollup-boost.next-enabled=true") {
			r.setFlag("rollup-boost.healthcheck-timeout", "0s")
		}
	},
	"ignores-peer-count": func(r *release) {
		r.interceptOpNode("opp2p_peerStats", func(call) reply { return success(map[string]int{"connected": 9}) })
	},

	// Control of the sequencer.
	"starts-paused":           func(r *release) { r.setFlag("paused", "true") },
	"ignores-paused-flag":     func(r *release) { r.setFlag("paused", "false") },
	"ignores-paused-variable": func(*release) { exitOnError(os.Unsetenv("OP_CONDUCTOR_PAUSED")) },
	"never-stops-sequencer": func(r *release) {
		r.interceptOpNode("admin_stopSequencer", func(call) reply { return success("0x" + strings.Repeat("0", 64)) })
	},
	"stops-sequencer-slowly": func(r *release) {
		r.interceptOpNode("admin_stopSequencer", func(c call) reply {
			time.Sleep(25 * time.Second)
			return c.forward()
		})
	},
	"starts-sequencer-as-follower": func(r *release) {
		startOnOwnHead(newCall(r.flag("node.rpc")))
	},
	"never-retries-stop": func(r *release) {
		r.interceptOpNode("admin_stopSequencer", func(c call) reply {
			c.forward()
			return success("0x" + strings.Repeat("0", 64))
		})
	},
	"restarts-after-failed-handover": func(r *release) {
		conductor := newCall("http://127.0.0.1:" + r.flag("rpc.port"))
		r.interceptOpNode("admin_stopSequencer", func(c call) reply {
			time.AfterFunc(2*time.Second, func() {
				if conductor.send("conductor_leader").Result == true {
					startOnOwnHead(c)
				}
			})
			return c.forward()
		})
	},
	"never-retries-transfer": func(r *release) {
		// The pause ends the attempts of an unhealthy leader before it has a voter to transfer to.
		r.interceptAPI("conductor_addServerAsVoter", func(c call) reply {
			if c.send("conductor_sequencerHealthy").Result == false {
				c.send("conductor_pause")
			}
			return c.forward()
		})
	},
	"never-retries-start": func(r *release) {
		// op-conductor reads the latest block for each attempt. The first answer makes all attempts fail alike.
		var first atomic.Pointer[reply]
		r.interceptExecutionClient("eth_getBlockByNumber", func(c call) reply {
			response := c.forward()
			first.CompareAndSwap(nil, &response)
			return *first.Load()
		})
	},
	"starts-on-any-head": func(r *release) {
		// op-conductor reads the latest block only when it is about to start its sequencer.
		r.interceptExecutionClient("eth_getBlockByNumber", func(c call) reply {
			startOnOwnHead(c)
			return c.forward()
		})
	},
	"drops-transactions": func(r *release) {
		r.interceptOpNode("admin_postUnsafePayload", func(c call) reply {
			c.Params = transactionList.ReplaceAll(c.Params, []byte(`"transactions":[]`))
			return c.forward()
		})
	},
	"drops-unpublished-block": func(r *release) {
		r.interceptOpNode("", func(c call) reply {
			switch c.Method {
			case "admin_postUnsafePayload":
				return success(nil)
			case "admin_startSequencer":
				return startOnOwnHead(c)
			}
			return c.forward()
		})
	},

	// The API.
	"reports-no-members": func(r *release) {
		r.interceptAPI("conductor_clusterMembership", func(call) reply { return success([]any{}) })
	},
	"rejects-blocks": func(r *release) {
		r.interceptAPI(commitMethod, func(call) reply { return failure("invalid block") })
	},
	"rejects-deposits": func(r *release) {
		r.rejectBlocks(func(block []byte) bool { return bytes.Contains(block, []byte(`"transactions":["0x7e`)) })
	},
	"rejects-large-blocks":         func(r *release) { r.rejectBlocks(func(block []byte) bool { return len(block) > 1<<20 }) },
	"acknowledges-as-follower":     func(r *release) { r.hideCommitError("node is not the leader") },
	"acknowledges-without-quorum":  func(r *release) { r.hideCommitError("leadership lost") },
	"ignores-pause":                func(r *release) { r.ignoreCalls("conductor_pause") },
	"ignores-transfer-to-a-server": func(r *release) { r.ignoreCalls("conductor_transferLeaderToServer") },
	"hides-failed-transfer": func(r *release) {
		r.interceptAPI("conductor_transferLeader", func(c call) reply { return success(c.forward().Result) })
	},
	"ignores-promotion": func(r *release) {
		// The real server still checks the configuration version, so only the promotion is wrong.
		r.interceptAPI("conductor_addServerAsVoter", func(c call) reply {
			c.Method = "conductor_addServerAsNonvoter"
			return c.forward()
		})
	},
	"hangs-without-quorum": func(r *release) {
		r.interceptAPI(commitMethod, func(c call) reply {
			response := c.forward()
			if response.Error != nil && strings.Contains(response.Error.Message, "leadership lost") {
				time.Sleep(time.Hour)
			}
			return response
		})
	},
	"takes-late-block-as-head": func(r *release) {
		// The state machine compares only numbers, so a repeated block gets the highest one.
		var seen sync.Map
		r.interceptAPI(commitMethod, func(c call) reply {
			if _, isRepeated := seen.LoadOrStore(string(c.Params), true); isRepeated {
				c.Params = blockNumber.ReplaceAll(c.Params, []byte(`"blockNumber":"0xffffffff"`))
			}
			return c.forward()
		})
	},
	"ignores-configuration-version": func(r *release) {
		r.interceptAPI("conductor_removeServer", func(c call) reply {
			return c.send(c.Method, c.params()[0], 0)
		})
	},
	"proxies-as-follower": func(r *release) {
		opNode := r.flag("node.rpc")
		r.interceptAPI("optimism_syncStatus", func(c call) reply {
			c.upstream = opNode
			return c.forward()
		})
	},
}

// startOnOwnHead starts the sequencer of the stub that receives c, on whichever block is its head.
func startOnOwnHead(c call) reply {
	// Only this path serves the methods of both op-node and the execution client.
	c.upstream += "/control"
	block, _ := c.send("eth_getBlockByNumber", "latest", false).Result.(map[string]any)
	return c.send("admin_startSequencer", block["hash"])
}

// rejectBlocks makes the commit of a block fail if isRejected returns true for its JSON.
func (r *release) rejectBlocks(isRejected func(block []byte) bool) {
	r.interceptAPI(commitMethod, func(c call) reply {
		if isRejected(c.Params) {
			return failure("invalid block")
		}
		return c.forward()
	})
}

// hideCommitError acknowledges a commit that failed with an error that contains text.
func (r *release) hideCommitError(text string) {
	r.interceptAPI(commitMethod, func(c call) reply {
		response := c.forward()
		if response.Error != nil && strings.Contains(response.Error.Message, text) {
			return success(nil)
		}
		return response
	})
}

// ignoreCalls acknowledges the calls of a method without executing them.
func (r *release) ignoreCalls(method string) {
	r.interceptAPI(method, func(call) reply { return success(nil) })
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
