// This file re-creates the effects of bugs that op-conductor once had. The numbers are upstream's pull requests.

package main

import (
	"encoding/json"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync/atomic"
	"time"
)

var historicalDefects = map[string]func(*release){
	// #9248: an unhealthy leader passed leadership on instead of starting its sequencer.
	"never-restarts-halted-chain": func(r *release) { r.refuseWhileUnhealthy("admin_startSequencer") },
	// #10707: it did the same if op-node lacked the last block.
	"never-restarts-one-block-behind": func(r *release) { r.refuseWhileUnhealthy("admin_postUnsafePayload") },
	// #9197: a server that was resumed did not ask op-node again whether its sequencer was active.
	"ignores-stop-during-pause": func(r *release) {
		var hasStarted atomic.Bool
		r.interceptOpNode("", func(c call) reply {
			if c.Method == "admin_sequencerActive" && hasStarted.Load() {
				return success(true)
			}
			if c.Method == "admin_startSequencer" || c.Method == "admin_stopSequencer" {
				hasStarted.Store(c.Method == "admin_startSequencer")
			}
			return c.forward()
		})
	},
	// #12869
	"lacks-batcher-proxy": func(r *release) { r.removeMethod("miner_setMaxDASize") },
	// #10393
	"lacks-proposer-proxy": func(r *release) { r.removeMethod("optimism_outputAtBlock") },
	// #10325: the age of a head from the future underflowed.
	"future-head-is-unhealthy": func(r *release) {
		r.interceptOpNode("optimism_syncStatus", func(c call) reply {
			response := c.forward()
			if head, age := unsafeHead(response); age < 0 {
				head["timestamp"] = 0
			}
			return response
		})
	},
	// #14927: the bootstrap flag was an error on existing state. The gate's own value comes last.
	"bootstraps-only-once": func(r *release) {
		if slices.Contains(r.args, "--raft.bootstrap=true") && !slices.Contains(r.args, "--raft.bootstrap=false") {
			log.Fatal("bootstrap only works on new clusters")
		}
	},
	// #17158: a new leader waited for a missing builder like for any other fault.
	"leads-without-builder": func(r *release) { r.reportBuilderAsOtherFault() },
	// #10772: a server that started as a follower did not notice that its sequencer was active.
	"ignores-active-sequencer-at-start": func(r *release) {
		var hasAsked atomic.Bool
		r.interceptOpNode("admin_sequencerActive", func(c call) reply {
			if !hasAsked.Swap(true) {
				return success(false)
			}
			return c.forward()
		})
	},
	// #14299: flags that were not registered had the value zero.
	"ignores-raft-timeout-flags": func(r *release) { r.setFlag("raft.heartbeat-timeout", "0s") },
	// Releases before Isthmus could not sequence on its blocks, which have a requests hash.
	"lacks-isthmus": func(r *release) {
		r.interceptExecutionClient("eth_getBlockByNumber", func(c call) reply {
			response := c.forward()
			if block, _ := response.Result.(map[string]any); block["requestsHash"] != nil {
				return failure("unknown block format")
			}
			return response
		})
	},
}

// refuseWhileUnhealthy makes the calls of one of op-node's methods fail while op-conductor reports unhealthy. Like the
// real bugs, it has no effect before the first health check.
func (r *release) refuseWhileUnhealthy(method string) {
	conductor := newCall("http://127.0.0.1:" + r.flag("rpc.port"))
	r.interceptOpNode(method, func(c call) reply {
		if conductor.send("conductor_sequencerHealthy").Result == false {
			return failure("the sequencer is unhealthy")
		}
		return c.forward()
	})
}

// unsafeHead returns the unsafe head in a response to optimism_syncStatus, and its age.
func unsafeHead(response reply) (map[string]any, time.Duration) {
	status, _ := response.Result.(map[string]any)
	head, _ := status["unsafe_l2"].(map[string]any)
	number, _ := head["timestamp"].(json.Number)
	timestamp, _ := number.Int64()
	return head, time.Since(time.Unix(timestamp, 0))
}

// removeMethod makes op-conductor's API respond as if it did not have a method.
func (r *release) removeMethod(method string) {
	r.interceptAPI(method, func(call) reply { return unknownMethod })
}

// reportBuilderAsOtherFault turns rollup-boost's status for a missing builder into that for a total failure.
func (r *release) reportBuilderAsOtherFault() {
	upstream, err := url.Parse(r.flag("execution.rpc"))
	exitOnError(err)
	proxy := httputil.NewSingleHostReverseProxy(upstream)
	proxy.ModifyResponse = func(response *http.Response) error {
		if response.StatusCode == http.StatusPartialContent {
			response.StatusCode = http.StatusServiceUnavailable
		}
		return nil
	}
	listener, err := net.Listen("tcp", sequencerProxyAddress)
	exitOnError(err)
	go func() { exitOnError(http.Serve(listener, proxy)) }()
	r.setFlag("execution.rpc", "http://"+sequencerProxyAddress)
}
