package main

import (
	"bytes"
	"fmt"
	"math/big"

	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/trie"
	"github.com/holiman/uint256"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

// block is a header, together with the reference that appears in events.
type block struct {
	ref    eth.BlockRef
	header *types.Header
}

// blockFromEnvelope rebuilds the header of a payload, and fails if its hash differs from the
// payload's.
func blockFromEnvelope(envelope *eth.ExecutionPayloadEnvelope) (block, error) {
	payload := envelope.ExecutionPayload
	header := &types.Header{
		ParentHash:       payload.ParentHash,
		UncleHash:        types.EmptyUncleHash,
		Coinbase:         payload.FeeRecipient,
		Root:             common.Hash(payload.StateRoot),
		TxHash:           types.DeriveSha(encodedTxs(payload.Transactions), trie.NewStackTrie(nil)),
		ReceiptHash:      common.Hash(payload.ReceiptsRoot),
		Bloom:            types.Bloom(payload.LogsBloom),
		Difficulty:       common.Big0,
		Number:           new(big.Int).SetUint64(uint64(payload.BlockNumber)),
		GasLimit:         uint64(payload.GasLimit),
		GasUsed:          uint64(payload.GasUsed),
		Time:             uint64(payload.Timestamp),
		Extra:            payload.ExtraData,
		MixDigest:        common.Hash(payload.PrevRandao),
		BaseFee:          (*uint256.Int)(&payload.BaseFeePerGas).ToBig(),
		WithdrawalsHash:  &types.EmptyWithdrawalsHash,
		BlobGasUsed:      (*uint64)(payload.BlobGasUsed),
		ExcessBlobGas:    (*uint64)(payload.ExcessBlobGas),
		ParentBeaconRoot: envelope.ParentBeaconBlockRoot,
	}
	if payload.WithdrawalsRoot != nil {
		header.WithdrawalsHash, header.RequestsHash = payload.WithdrawalsRoot, &types.EmptyRequestsHash
	}
	if header.Hash() != payload.BlockHash {
		return block{}, fmt.Errorf("expected the block to have hash %s, found %s",
			payload.BlockHash, header.Hash())
	}
	return blockFromHeader(header), nil
}

func blockFromHeader(header *types.Header) block {
	return block{eth.BlockRef{Hash: header.Hash(), Number: header.Number.Uint64(),
		ParentHash: header.ParentHash, Time: header.Time}, header}
}

// parent returns a block with the hash and the number of b's parent. Its header is made up, because
// the real one is unknown.
func (b block) parent() block {
	parent := blockFromHeader(b.headerWith(b.ref.Number-1, common.Hash{2}, b.ref.Time-2))
	parent.ref.Hash = b.ref.ParentHash
	return parent
}

// child returns a made-up block that follows b.
func (b block) child() block {
	return blockFromHeader(b.headerWith(b.ref.Number+1, b.ref.Hash, b.ref.Time+2))
}

// headerWith returns a copy of b's header with another number, parent and time.
func (b block) headerWith(number uint64, parent common.Hash, time uint64) *types.Header {
	header := types.CopyHeader(b.header)
	header.Number, header.ParentHash, header.Time = new(big.Int).SetUint64(number), parent, time
	return header
}

// encodedTxs implements types.DerivableList.
type encodedTxs []eth.Data

func (t encodedTxs) Len() int { return len(t) }

func (t encodedTxs) EncodeIndex(i int, w *bytes.Buffer) { w.Write(t[i]) }
