// This file answers the queries about the chain. Only the head is a real block. Every other field has
// a made-up value of its own, so that a test notices if a proxy drops or exchanges fields.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/rpc"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

const (
	// chainID is the id in the minimal rollup configuration, ../../rollup.json.
	chainID = 901
	// absentBlock is a number that no chain reaches.
	absentBlock = 1 << 40
	// safeDepth and finalizedDepth are the distances of those heads from the unsafe head.
	safeDepth      = 3
	finalizedDepth = 5
)

// madeUpHash returns a hash that depends only on a name and a number.
func madeUpHash(name string, number uint64) common.Hash {
	return crypto.Keccak256Hash(fmt.Appendf(nil, "%s %d", name, number))
}

// l1Ref returns a reference to a made-up block of L1.
func l1Ref(number, time uint64) eth.L1BlockRef {
	return eth.L1BlockRef{
		Hash: madeUpHash("l1", number), Number: number, ParentHash: madeUpHash("l1", number-1), Time: time,
	}
}

// l2Ref returns a reference to a made-up block of L2.
func l2Ref(number, time uint64) eth.L2BlockRef {
	return eth.L2BlockRef{
		Hash: madeUpHash("l2", number), Number: number, ParentHash: madeUpHash("l2", number-1), Time: time,
		L1Origin: l1Ref(14, time).ID(), SequenceNumber: 2,
	}
}

// syncStatus implements optimism_syncStatus. Unless the chain is halted, the reported number and
// time advance although the head does not. op-conductor considers a sequencer unhealthy if the time
// is old, and up to v1.9 also if the number does not grow.
func (s *sequencer) syncStatus() eth.SyncStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	head := s.head.ref
	unsafe := eth.L2BlockRef{
		Hash: head.Hash, Number: head.Number, ParentHash: head.ParentHash, Time: head.Time,
		L1Origin: l1Ref(16, 0).ID(), SequenceNumber: 1,
	}
	if !s.isHalted {
		unsafe.Number += uint64(time.Since(s.start) / s.blockTime)
		unsafe.Time = uint64(max(time.Now().Unix()-s.readings.HeadAge, 0))
	}
	safeTime := saturatingSub(unsafe.Time, s.readings.SafeHeadLag)
	return eth.SyncStatus{
		HeadL1:             l1Ref(20, unsafe.Time),
		CurrentL1:          l1Ref(19, unsafe.Time),
		SafeL1:             l1Ref(13, unsafe.Time),
		FinalizedL1:        l1Ref(12, unsafe.Time),
		CurrentL1Finalized: l1Ref(11, unsafe.Time),
		UnsafeL2:           unsafe,
		CrossUnsafeL2:      unsafe,
		PendingSafeL2:      l2Ref(saturatingSub(head.Number, safeDepth-2), safeTime),
		LocalSafeL2:        l2Ref(saturatingSub(head.Number, safeDepth-1), safeTime),
		SafeL2:             l2Ref(saturatingSub(head.Number, safeDepth), safeTime),
		// Finality takes about a quarter of an hour.
		FinalizedL2: l2Ref(saturatingSub(head.Number, finalizedDepth), saturatingSub(safeTime, 900)),
	}
}

// outputAtBlock implements optimism_outputAtBlock. It returns the head under the requested number,
// like the growing chain of syncStatus. Stubs share no blocks, so only a number that no chain reaches
// gets op-node's error.
func (s *sequencer) outputAtBlock(number uint64) (eth.OutputResponse, error) {
	if number >= absentBlock {
		return eth.OutputResponse{}, errors.New("failed to get L2 block ref with sync status: not found")
	}
	status := s.syncStatus()
	block := status.UnsafeL2
	block.Number = number
	return eth.OutputResponse{
		OutputRoot:            eth.Bytes32(madeUpHash("output", number)),
		BlockRef:              block,
		WithdrawalStorageRoot: madeUpHash("withdrawals", number),
		StateRoot:             madeUpHash("state", number),
		Status:                &status,
	}, nil
}

// rollupConfig implements optimism_rollupConfig. Apart from the chain's id, its values differ from
// those of the configuration that op-conductor is started with.
func (s *sequencer) rollupConfig() jsonObject {
	const genesisTime = 1_600_000_000
	config := jsonObject{
		"genesis": jsonObject{
			"l1": l1Ref(7, 0).ID(), "l2": l2Ref(0, 0).ID(), "l2_time": genesisTime,
		},
		"block_time":          int(s.blockTime.Seconds()),
		"max_sequencer_drift": 1800,
		"seq_window_size":     3600,
		"channel_timeout":     120,
		"l1_chain_id":         899,
		"l2_chain_id":         chainID,
		"batch_inbox_address": common.Address{0xff, 19: 1},
	}
	for index, fork := range []string{"regolith", "canyon", "delta", "ecotone", "fjord", "granite", "holocene", "isthmus"} {
		config[fork+"_time"] = genesisTime + 10*(index+1)
	}
	return config
}

// blockByNumber implements eth_getBlockByNumber. A block before the head is made up, and has one
// transaction. Any later number gets the header of the head, like the growing chain of syncStatus.
func (s *sequencer) blockByNumber(requested rpc.BlockNumber, hasFullTxs bool) (jsonObject, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events.record("eth_getBlockByNumber", jsonObject{"head": s.head.ref})
	number := uint64(requested)
	switch {
	case requested == rpc.SafeBlockNumber:
		number = saturatingSub(s.head.ref.Number, safeDepth)
	case requested == rpc.FinalizedBlockNumber:
		number = saturatingSub(s.head.ref.Number, finalizedDepth)
	case requested < 0:
		number = s.head.ref.Number
	}
	if number >= absentBlock {
		return nil, nil
	}
	if number >= s.head.ref.Number {
		return encodeHeader(s.head)
	}

	past := blockFromHeader(s.head.headerWith(number, madeUpHash("l2", number-1), s.head.ref.Time-2))
	response, err := encodeHeader(past)
	if err != nil {
		return nil, err
	}
	tx := types.NewTx(&types.DepositTx{
		SourceHash: madeUpHash("deposit", number), Value: big.NewInt(3), Gas: 1_000_000, Data: []byte("L1 attributes"),
	})
	response["uncles"], response["withdrawals"] = []any{}, []any{}
	response["transactions"] = []any{tx.Hash()}
	if hasFullTxs {
		response["transactions"] = []any{tx}
	}
	return response, nil
}

// encodeHeader returns the JSON of a block's header. op-conductor v1.9 trusts the hash field, and
// v1.19 computes the hash from the header.
func encodeHeader(b block) (jsonObject, error) {
	encoded, err := b.header.MarshalJSON()
	if err != nil {
		return nil, err
	}
	var response jsonObject
	if err := json.Unmarshal(encoded, &response); err != nil {
		return nil, err
	}
	response["hash"] = b.ref.Hash
	return response, nil
}

func saturatingSub(a, b uint64) uint64 { return a - min(a, b) }
