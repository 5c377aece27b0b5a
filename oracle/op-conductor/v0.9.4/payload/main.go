// Command payload builds a block with op-service/eth and op-geth, and writes it in the three
// formats in which op-conductor-init accepts an unsafe head: the SSZ envelope, the result of
// engine_getPayload, and the result of eth_getBlockByNumber. The output depends only on the flags.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ethereum/go-ethereum/beacon/engine"
	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/holiman/uint256"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

// blockSpec describes the block to build.
type blockSpec struct {
	version string
	number  uint64
	parent  common.Hash
	time    uint64
	txs     int
	txSize  int
	baseFee uint256.Int
	// txTypes selects one transaction of each type, and overrides txs.
	txTypes bool
	// noWithdrawals selects the withdrawals root of an Isthmus chain that has never had a
	// withdrawal.
	noWithdrawals bool
}

func main() {
	var spec blockSpec
	var parent, out, baseFee string
	flag.StringVar(&spec.version, "version", "v3",
		"v3 (Ecotone), v4 (Isthmus), or v2 (Canyon: it has no SSZ envelope)")
	flag.Uint64Var(&spec.number, "number", 1, "block number")
	flag.StringVar(&parent, "parent", "0x01", "parent hash")
	flag.Uint64Var(&spec.time, "time", 1_700_000_000, "timestamp in seconds")
	flag.IntVar(&spec.txs, "txs", 1, "transactions; the first is a deposit, the others have a dynamic fee")
	flag.IntVar(&spec.txSize, "tx-size", 100, "bytes of input of a transaction")
	flag.StringVar(&baseFee, "base-fee", "4328719365", "base fee per gas in wei")
	flag.BoolVar(&spec.txTypes, "tx-types", false, "one transaction of each type, instead of --txs")
	flag.BoolVar(&spec.noWithdrawals, "no-withdrawals", false,
		"v4: the withdrawals root of a chain from which nothing was ever withdrawn")
	flag.StringVar(&out, "out", "payload",
		"`path` without ending; .ssz, .engine.json and .block.json are added")
	flag.Parse()
	spec.parent = common.HexToHash(parent)
	err := spec.baseFee.SetFromDecimal(baseFee)
	if err == nil {
		err = run(spec, out)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "payload:", err)
		os.Exit(2)
	}
}

// run writes the block in each format to files with the prefix out, and prints its hash.
func run(spec blockSpec, out string) error {
	if err := os.MkdirAll(filepath.Dir(out), 0o755); err != nil {
		return err
	}
	block, err := buildBlock(spec)
	if err != nil {
		return err
	}
	if spec.version != "v2" {
		if err := writeSSZ(block, spec, out+".ssz"); err != nil {
			return err
		}
	}
	if err := writeJSON(engineResponse(block, spec.version), out+".engine.json"); err != nil {
		return err
	}
	rpc, err := rpcBlock(block)
	if err != nil {
		return err
	}
	if err := writeJSON(rpc, out+".block.json"); err != nil {
		return err
	}
	fmt.Println(block.Hash())
	return nil
}

// writeSSZ writes the envelope that op-conductor's log and snapshots hold. It first verifies that
// the envelope decodes as in op-conductor's state machine.
func writeSSZ(block *types.Block, spec blockSpec, path string) error {
	envelope := toEnvelope(block, spec.version)
	if actual, ok := envelope.CheckBlockHash(); !ok {
		return fmt.Errorf("expected block hash %s, found %s", envelope.ExecutionPayload.BlockHash, actual)
	}
	var encoded bytes.Buffer
	if _, err := envelope.MarshalSSZ(&encoded); err != nil {
		return err
	}
	tag := eth.BlockV3
	if spec.version == "v4" && !spec.noWithdrawals {
		tag = eth.BlockV4
	}
	var decoded eth.ExecutionPayloadEnvelope
	if err := decoded.UnmarshalSSZ(tag, uint32(encoded.Len()), bytes.NewReader(encoded.Bytes())); err != nil {
		return fmt.Errorf("read back: %w", err)
	}
	// MarshalSSZ treats a block with an empty withdrawals root as pre-Isthmus and drops the root,
	// so the hash must match if and only if there were withdrawals.
	if actual, ok := decoded.CheckBlockHash(); ok == spec.noWithdrawals {
		return fmt.Errorf("read back: block hash %s, found %s: expected them to agree: %v",
			block.Hash(), actual, !spec.noWithdrawals)
	}
	return os.WriteFile(path, encoded.Bytes(), 0o644)
}

// engineResponse returns op-geth's result for engine_getPayloadV2, V3 or V4, without the fields
// that the version lacks.
func engineResponse(block *types.Block, version string) *engine.ExecutionPayloadEnvelope {
	var requests [][]byte
	if version == "v4" {
		requests = [][]byte{}
	}
	response := engine.BlockToExecutableData(block, common.Big0, nil, requests)
	if version == "v2" {
		response.BlobsBundle = nil
	}
	return response
}

// writeJSON writes value to path as indented JSON.
func writeJSON(value any, path string) error {
	encoded, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(encoded, '\n'), 0o644)
}
