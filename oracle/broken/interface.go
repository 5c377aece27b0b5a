// This file lists the defects in what op-conductor offers to op-batcher, op-conductor-ops and monitoring.

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// hiddenMetricsPort is op-conductor's metrics port while the wrapper listens on the real one.
const hiddenMetricsPort = "8549"

// hiddenWebSocketPort is the same for the port of the flashblocks.
const hiddenWebSocketPort = "8550"

var appliedNumber = regexp.MustCompile(`applying new unsafe head.* number=(\d+)`)

var interfaceDefects = map[string]func(*release){
	// The proxy.
	"proxy-drops-parameters": func(r *release) {
		r.interceptAPI("eth_getBlockByNumber", func(c call) reply { return c.send(c.Method, "latest", false) })
	},
	"proxy-swaps-limits": func(r *release) {
		r.interceptAPI("miner_setMaxDASize", func(c call) reply {
			params := c.params()
			return c.send(c.Method, params[1], params[0])
		})
	},
	"proxy-hides-error": func(r *release) {
		r.interceptAPI("miner_setMaxDASize", func(c call) reply {
			return success(c.forward().Error == nil)
		})
	},
	"proxy-changes-error-code": func(r *release) {
		r.interceptAPI("miner_setMaxDASize", func(c call) reply {
			response := c.forward()
			if response.Error != nil {
				return failure(response.Error.Message)
			}
			return response
		})
	},
	"proxy-swaps-heads": func(r *release) {
		r.interceptAPI("optimism_syncStatus", func(c call) reply {
			response := c.forward()
			if status, isObject := response.Result.(map[string]any); isObject {
				status["safe_l2"] = status["finalized_l2"]
			}
			return response
		})
	},

	// The state machine.
	"ignores-block-after-gap": func(r *release) { r.ignoreBlocksAfterGap() },

	// The methods of operators.
	"active-ignores-pause": func(r *release) {
		r.interceptAPI("conductor_active", func(call) reply { return success(true) })
	},
	"loses-active-method": func(r *release) {
		var hasAnswered atomic.Bool
		r.interceptAPI("conductor_active", func(c call) reply {
			if hasAnswered.Swap(true) {
				return unknownMethod
			}
			return c.forward()
		})
	},
	"only-reports-pause": func(r *release) { r.pretendPause() },
	"ignores-override":   func(r *release) { r.ignoreCalls("conductor_overrideLeader") },
	"ignores-stop":       func(r *release) { r.ignoreCalls("conductor_stop") },
	"demotion-removes-server": func(r *release) {
		r.interceptAPI("conductor_demoteVoter", func(c call) reply {
			c.Method = "conductor_removeServer"
			return c.forward()
		})
	},
	"adds-voter-with-closed-port": func(r *release) {
		r.interceptAPI("conductor_addServerAsVoter", func(c call) reply {
			response := c.forward()
			if response.Error != nil && strings.Contains(response.Error.Message, "connection refused") {
				return success(nil)
			}
			return response
		})
	},
	"lacks-demotion":          func(r *release) { r.removeMethod("conductor_demoteVoter") },
	"lacks-version-parameter": func(r *release) { r.removeVersionParameter() },
	"lacks-membership-version": func(r *release) {
		r.interceptAPI("conductor_clusterMembership", func(c call) reply {
			response := c.forward()
			membership, _ := response.Result.(map[string]any)
			delete(membership, "version")
			return response
		})
	},

	// The start.
	"ignores-op-node-without-conductor": func(r *release) {
		r.interceptOpNode("admin_conductorEnabled", func(call) reply { return success(true) })
	},
	"pauses-at-every-bootstrap": func(r *release) {
		if slices.Contains(r.args, "--raft.bootstrap=true") {
			r.setFlag("paused", "true")
		}
	},

	// Flashblocks.
	"relays-no-flashblocks":    func(r *release) { r.setFlag("rollupboost.ws-url", "") },
	"relays-to-one-subscriber": func(r *release) { r.serveOneSubscriber() },

	// Metrics.
	"serves-no-metrics": func(r *release) { r.setFlag("metrics.enabled", "false") },
	"renames-metric":    func(r *release) { r.replaceInMetrics("leader_transfers_count", "leader_transfers_total") },
	"renames-label":     func(r *release) { r.replaceInMetrics("checks_count{error=", "checks_count{reason=") },
}

// params returns the parameters of a call.
func (c call) params() []any {
	var params []any
	exitOnError(json.Unmarshal(c.Params, &params))
	return params
}

// removeVersionParameter makes the changes of the members take no configuration version, and removes the demotion,
// which upstream added later.
func (r *release) removeVersionParameter() {
	paramCounts := map[string]int{
		"conductor_removeServer":        1,
		"conductor_addServerAsVoter":    2,
		"conductor_addServerAsNonvoter": 2,
	}
	r.interceptAPI("", func(c call) reply {
		count, isChange := paramCounts[c.Method]
		switch {
		case c.Method == "conductor_demoteVoter":
			return c.send("conductor_unknown")
		case !isChange:
			return c.forward()
		case len(c.params()) > count:
			return failure(fmt.Sprint("too many arguments, want at most ", count))
		}
		return c.send(c.Method, append(c.params(), 0)...)
	})
}

// pretendPause makes the server report a pause, but keep controlling its sequencer.
func (r *release) pretendPause() {
	var isPaused atomic.Bool
	r.interceptAPI("", func(c call) reply {
		switch c.Method {
		case "conductor_pause", "conductor_resume":
			isPaused.Store(c.Method == "conductor_pause")
			return success(nil)
		case "conductor_paused":
			return success(isPaused.Load())
		case "conductor_active":
			return success(!isPaused.Load())
		}
		return c.forward()
	})
}

// ignoreBlocksAfterGap acknowledges a block without committing it if the state machine lacks its parent.
func (r *release) ignoreBlocksAfterGap() {
	var head atomic.Uint64
	reader, writer := io.Pipe()
	r.stdout = writer
	go func() {
		for lines := bufio.NewScanner(reader); lines.Scan(); {
			fmt.Println(lines.Text())
			if match := appliedNumber.FindStringSubmatch(lines.Text()); match != nil {
				number, _ := strconv.ParseUint(match[1], 10, 64)
				head.Store(max(head.Load(), number))
			}
		}
	}()
	r.interceptAPI(commitMethod, func(c call) reply {
		payload := c.params()[0].(map[string]any)["executionPayload"].(map[string]any)
		number, err := strconv.ParseUint(payload["blockNumber"].(string), 0, 64)
		exitOnError(err)
		// The log line of the previous block may still be on its way.
		for range 20 {
			if number <= head.Load()+1 {
				return c.forward()
			}
			time.Sleep(100 * time.Millisecond)
		}
		return success(nil)
	})
}

// serveOneSubscriber forwards only the first connection to the port of the flashblocks. Later ones get no response.
func (r *release) serveOneSubscriber() {
	const name = "websocket.server-port"
	if !slices.ContainsFunc(r.args, func(arg string) bool { return strings.HasPrefix(arg, "--"+name+"=") }) {
		return
	}
	listener, err := net.Listen("tcp", ":"+r.flag(name))
	exitOnError(err)
	r.setFlag(name, hiddenWebSocketPort)
	go func() {
		subscriber, err := listener.Accept()
		exitOnError(err)
		server, err := net.Dial("tcp", "127.0.0.1:"+hiddenWebSocketPort)
		exitOnError(err)
		go func() { _, _ = io.Copy(subscriber, server) }()
		_, _ = io.Copy(server, subscriber)
		_ = server.Close()
	}()
}

// replaceInMetrics replaces a text in the metrics that op-conductor serves.
func (r *release) replaceInMetrics(text, replacement string) {
	listener, err := net.Listen("tcp", ":"+r.flag("metrics.port"))
	exitOnError(err)
	r.setFlag("metrics.port", hiddenMetricsPort)
	handler := func(w http.ResponseWriter, _ *http.Request) {
		response, err := http.Get("http://127.0.0.1:" + hiddenMetricsPort + "/metrics")
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		defer response.Body.Close()
		metrics, _ := io.ReadAll(response.Body)
		_, _ = w.Write(bytes.ReplaceAll(metrics, []byte(text), []byte(replacement)))
	}
	go func() { exitOnError(http.Serve(listener, http.HandlerFunc(handler))) }()
}
