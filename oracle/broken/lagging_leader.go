// This file imitates releases that work, and that do not halt the chain if a new leader's op-node lacks several blocks.

package main

import (
	"net"
	"slices"
	"strconv"
	"sync"
)

// blocksMethod returns the blocks that a wrapper has seen. It takes the place of reading the Raft log.
const blocksMethod = "broken_blocks"

// onMissingBlocks calls react whenever op-conductor is about to start a sequencer that lacks more than the last block. It
// passes a call to op-conductor, a call to op-node, and the missing blocks in their order.
func (r *release) onMissingBlocks(react func(conductor, opNode call, blocks []any)) {
	port := r.flag("rpc.port")
	conductor := newCall("http://127.0.0.1:" + port)
	opNode := newCall(r.flag("node.rpc"))
	r.serveCommittedBlocks()
	// op-conductor reads the latest block only when it is about to start its sequencer.
	r.interceptExecutionClient("eth_getBlockByNumber", func(c call) reply {
		head, _ := c.forward().Result.(map[string]any)
		var missing []any
		for _, host := range memberHosts(conductor) {
			blocks, _ := newCall("http://" + net.JoinHostPort(host, port)).send(blocksMethod).Result.([]any)
			missing = append(missing, blocks...)
		}
		missing = slices.DeleteFunc(missing, func(block any) bool { return numberOf(block) <= parseNumber(head["number"]) })
		slices.SortStableFunc(missing, func(a, b any) int { return numberOf(a) - numberOf(b) })
		if len(missing) > 1 {
			react(conductor, opNode, missing)
		}
		return c.forward()
	})
}

// serveCommittedBlocks remembers the blocks that this server commits, and serves them in blocksMethod.
func (r *release) serveCommittedBlocks() {
	var mu sync.Mutex
	var blocks []any
	r.interceptAPI("", func(c call) reply {
		if c.Method != commitMethod && c.Method != blocksMethod {
			return c.forward()
		}
		mu.Lock()
		defer mu.Unlock()
		if c.Method == blocksMethod {
			return success(slices.Clone(blocks))
		}
		response := c.forward()
		if response.Error == nil {
			blocks = append(blocks, c.params()[0])
		}
		return response
	})
}

// memberHosts returns the host names of the cluster's members.
func memberHosts(conductor call) []string {
	membership, _ := conductor.send("conductor_clusterMembership").Result.(map[string]any)
	servers, _ := membership["servers"].([]any)
	var hosts []string
	for _, server := range servers {
		host, _, err := net.SplitHostPort(server.(map[string]any)["addr"].(string))
		exitOnError(err)
		hosts = append(hosts, host)
	}
	return hosts
}

// numberOf returns the number of the block in an envelope.
func numberOf(envelope any) int {
	return parseNumber(envelope.(map[string]any)["executionPayload"].(map[string]any)["blockNumber"])
}

func parseNumber(hexadecimal any) int {
	text, _ := hexadecimal.(string)
	number, _ := strconv.ParseInt(text, 0, 0)
	return int(number)
}
