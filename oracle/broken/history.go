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

// haltedAge is the age from which a head is unhealthy with the gate's default settings.
const haltedAge = 10 * time.Second

var historicalDefects = map[string]func(*release){
	// #9248: an unhealthy leader passed leadership on instead of starting its sequencer.
	"never-restarts-halted-chain": func(r *release) { r.refuseOnHaltedChain("admin_startSequencer") },
	// #10707: it did the same if op-node lacked the last block.
	"never-restarts-one-block-behind": func(r *release) { r.refuseOnHaltedChain("admin_postUnsafePayload") },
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

// refuseOnHaltedChain makes the calls of one of op-node's methods fail while the head is too old.
func (r *release) refuseOnHaltedChain(method string) {
	r.interceptOpNode(method, func(c call) reply {
		if _, age := unsafeHead(c.send("optimism_syncStatus")); age > haltedAge {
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
	r.interceptAPI(method, func(call) reply { return failure("the method does not exist") })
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
