// This file builds a deterministic block, and converts it to an envelope and to JSON-RPC form.

package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"

	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/common/hexutil"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/trie"
	"github.com/holiman/uint256"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

var chainID = big.NewInt(901)

// fakeHash derives a placeholder hash from a name.
func fakeHash(name string) common.Hash { return crypto.Keccak256Hash([]byte(name)) }

// buildBlock builds the block that spec describes. Its fields have distinct nonzero values, so that
// a decoder that confuses two of them fails.
func buildBlock(spec blockSpec) (*types.Block, error) {
	txs, err := buildTxs(spec)
	if err != nil {
		return nil, err
	}
	header := &types.Header{
		ParentHash:  spec.parent,
		UncleHash:   types.EmptyUncleHash,
		Coinbase:    common.HexToAddress("0x4200000000000000000000000000000000000011"),
		Root:        fakeHash("state"),
		TxHash:      types.DeriveSha(txs, trie.NewStackTrie(nil)),
		ReceiptHash: fakeHash("receipts"),
		Bloom:       types.BytesToBloom([]byte{0x80, 1, 2, 3}),
		Difficulty:  common.Big0,
		Number:      new(big.Int).SetUint64(spec.number),
		GasLimit:    30_000_000,
		GasUsed:     46_913,
		Time:        spec.time,
		MixDigest:   fakeHash("randao"),
		BaseFee:     spec.baseFee.ToBig(),
		Extra:       []byte{},
	}
	if err := addForkFields(header, spec); err != nil {
		return nil, err
	}
	body := types.Body{Transactions: txs, Withdrawals: types.Withdrawals{}}
	return types.NewBlockWithHeader(header).WithBody(body), nil
}

// addForkFields sets the header fields that Canyon (v2), Ecotone (v3) and Isthmus (v4) introduced.
func addForkFields(header *types.Header, spec blockSpec) error {
	beacon := fakeHash("beacon")
	switch spec.version {
	case "v2":
		header.WithdrawalsHash = &types.EmptyWithdrawalsHash
	case "v3":
		header.WithdrawalsHash = &types.EmptyWithdrawalsHash
		header.BlobGasUsed, header.ExcessBlobGas, header.ParentBeaconRoot = new(uint64), new(uint64), &beacon
	case "v4":
		// Isthmus stores the message passer's storage root as the withdrawals hash, and Holocene
		// stores its fee parameters in Extra.
		storage := fakeHash("message passer")
		if spec.noWithdrawals {
			storage = types.EmptyWithdrawalsHash
		}
		header.WithdrawalsHash = &storage
		header.BlobGasUsed, header.ExcessBlobGas, header.ParentBeaconRoot = new(uint64), new(uint64), &beacon
		header.RequestsHash = &types.EmptyRequestsHash
		header.Extra = []byte{0, 0, 0, 0, 250, 0, 0, 0, 6}
	default:
		return fmt.Errorf("expected version v2, v3 or v4, found %q", spec.version)
	}
	return nil
}

// buildTxs returns the transactions of the block. By default, these are a deposit followed by
// dynamic-fee transactions.
func buildTxs(spec blockSpec) (types.Transactions, error) {
	if spec.txTypes {
		return buildTxOfEachType(spec)
	}
	key := crypto.ToECDSAUnsafe(fakeHash("key").Bytes())
	signer := types.LatestSignerForChainID(chainID)
	var txs types.Transactions
	for i := range spec.txs {
		if i == 0 {
			txs = append(txs, depositTx(spec))
			continue
		}
		tx, err := types.SignNewTx(key, signer, &types.DynamicFeeTx{
			ChainID: chainID, Nonce: uint64(i), GasTipCap: big.NewInt(1),
			GasFeeCap: big.NewInt(1 << 42), Gas: 21_000,
			To: &common.Address{0x42, 1}, Value: big.NewInt(int64(i)), Data: callData(i, spec.txSize),
		})
		if err != nil {
			return nil, err
		}
		txs = append(txs, tx)
	}
	return txs, nil
}

// depositTx returns a deposit like the first transaction of a block, which carries the L1
// attributes.
func depositTx(spec blockSpec) *types.Transaction {
	return types.NewTx(&types.DepositTx{
		SourceHash: fakeHash("source"),
		From:       common.HexToAddress("0xdeaddeaddeaddeaddeaddeaddeaddeaddead0001"),
		To:         &common.Address{0: 0x42, 19: 0x15}, Value: common.Big0, Gas: 1_000_000,
		Data: callData(0, spec.txSize),
	})
}

// buildTxOfEachType returns one transaction of each type that an OP Stack block can hold, including
// the rarer forms of deposits.
func buildTxOfEachType(spec blockSpec) (types.Transactions, error) {
	key := crypto.ToECDSAUnsafe(fakeHash("key").Bytes())
	to := &common.Address{0x42, 1}
	chain := uint256.MustFromBig(chainID)
	list := types.AccessList{{Address: *to, StorageKeys: []common.Hash{fakeHash("slot"), {}}},
		{Address: common.Address{2}, StorageKeys: []common.Hash{}}}
	authorization, err := types.SignSetCode(key,
		types.SetCodeAuthorization{ChainID: *chain, Address: *to, Nonce: 7})
	if err != nil {
		return nil, err
	}
	txs := types.Transactions{
		depositTx(spec),
		types.NewTx(&types.DepositTx{
			SourceHash: fakeHash("minted"), From: common.Address{9}, To: to, Mint: big.NewInt(1e18),
			Value: big.NewInt(1e17), Gas: 21_000,
		}),
		types.NewTx(&types.DepositTx{
			SourceHash: fakeHash("created"), From: common.Address{9}, Mint: new(big.Int),
			Value: new(big.Int), Gas: 1, Data: callData(1, 40),
		}),
		types.NewTx(&types.DepositTx{
			SourceHash: fakeHash("system"), From: common.Address{9}, To: to, Value: new(big.Int),
			Gas: 1, IsSystemTransaction: true,
		}),
	}
	price, latest := big.NewInt(1<<42), types.LatestSignerForChainID(chainID)
	for _, signed := range []struct {
		signer types.Signer
		tx     types.TxData
	}{
		{types.HomesteadSigner{},
			&types.LegacyTx{Nonce: 0, GasPrice: price, Gas: 21_000, To: to, Value: common.Big1}},
		{latest, &types.LegacyTx{Nonce: 1, GasPrice: price, Gas: 90_000, Value: common.Big0,
			Data: callData(2, 50)}},
		{latest, &types.AccessListTx{ChainID: chainID, Nonce: 2, GasPrice: price, Gas: 30_000,
			To: to, Value: common.Big2, AccessList: list}},
		{latest, &types.DynamicFeeTx{
			ChainID: chainID, Nonce: 3, GasTipCap: common.Big1, GasFeeCap: price, Gas: 90_000,
			Value: common.Big0, Data: callData(3, 50), AccessList: list,
		}},
		{latest, &types.SetCodeTx{
			ChainID: chain, Nonce: 4, GasTipCap: uint256.NewInt(1),
			GasFeeCap: uint256.MustFromBig(price), Gas: 90_000, To: *to,
			Value: uint256.NewInt(3), AccessList: list,
			AuthList: []types.SetCodeAuthorization{authorization},
		}},
	} {
		tx, err := types.SignNewTx(key, signed.signer, signed.tx)
		if err != nil {
			return nil, err
		}
		txs = append(txs, tx)
	}
	return txs, nil
}

// callData returns size pseudorandom bytes that depend only on seed.
func callData(seed, size int) []byte {
	stream := make([]byte, 0, size+common.HashLength)
	for counter := uint64(0); len(stream) < size; counter++ {
		stream = append(stream,
			fakeHash(string(binary.BigEndian.AppendUint64([]byte{byte(seed)}, counter))).Bytes()...)
	}
	return stream[:size]
}

// toEnvelope converts a block to the execution payload envelope of the given version.
func toEnvelope(block *types.Block, version string) *eth.ExecutionPayloadEnvelope {
	payload := &eth.ExecutionPayload{
		ParentHash:    block.ParentHash(),
		FeeRecipient:  block.Coinbase(),
		StateRoot:     eth.Bytes32(block.Root()),
		ReceiptsRoot:  eth.Bytes32(block.ReceiptHash()),
		LogsBloom:     eth.Bytes256(block.Bloom()),
		PrevRandao:    eth.Bytes32(block.MixDigest()),
		BlockNumber:   eth.Uint64Quantity(block.NumberU64()),
		GasLimit:      eth.Uint64Quantity(block.GasLimit()),
		GasUsed:       eth.Uint64Quantity(block.GasUsed()),
		Timestamp:     eth.Uint64Quantity(block.Time()),
		ExtraData:     block.Extra(),
		BaseFeePerGas: eth.Uint256Quantity(*uint256.MustFromBig(block.BaseFee())),
		BlockHash:     block.Hash(),
		Withdrawals:   &types.Withdrawals{},
		BlobGasUsed:   (*eth.Uint64Quantity)(block.BlobGasUsed()),
		ExcessBlobGas: (*eth.Uint64Quantity)(block.ExcessBlobGas()),
	}
	for _, tx := range block.Transactions() {
		// Only a blob transaction with a sidecar can fail here.
		encoded, _ := tx.MarshalBinary()
		payload.Transactions = append(payload.Transactions, encoded)
	}
	if version == "v4" {
		payload.WithdrawalsRoot = block.WithdrawalsRoot()
	}
	return &eth.ExecutionPayloadEnvelope{
		ExecutionPayload:      payload,
		ParentBeaconBlockRoot: block.BeaconRoot(),
	}
}

// jsonObject is a JSON object that can be edited before it is written.
type jsonObject map[string]any

// toJSONObject converts value to an object without null fields, as in an execution client's
// response.
func toJSONObject(value json.Marshaler) (jsonObject, error) {
	encoded, err := value.MarshalJSON()
	if err != nil {
		return nil, err
	}
	var decoded jsonObject
	if err := json.Unmarshal(encoded, &decoded); err != nil {
		return nil, err
	}
	maps.DeleteFunc(decoded, func(_ string, value any) bool { return value == nil })
	return decoded, nil
}

// rpcBlock returns the result of eth_getBlockByNumber. It follows op-geth's internal/ethapi
// RPCMarshalBlock, which cannot be imported: the header and the transactions use their own
// encoders, and the remaining fields are added here.
func rpcBlock(block *types.Block) (jsonObject, error) {
	response, err := toJSONObject(block.Header())
	if err != nil {
		return nil, err
	}
	txs := []jsonObject{}
	for i, tx := range block.Transactions() {
		encodedTx, err := rpcTx(block, i, tx)
		if err != nil {
			return nil, err
		}
		txs = append(txs, encodedTx)
	}
	response["size"] = hexutil.Uint64(block.Size())
	response["transactions"] = txs
	response["uncles"] = []common.Hash{}
	response["withdrawals"] = block.Withdrawals()
	return response, nil
}

// rpcTx returns a transaction as it appears in the result of eth_getBlockByNumber.
func rpcTx(block *types.Block, index int, tx *types.Transaction) (jsonObject, error) {
	response, err := toJSONObject(tx)
	if err != nil {
		return nil, err
	}
	response["blockHash"] = block.Hash()
	response["blockNumber"] = (*hexutil.Big)(block.Number())
	response["transactionIndex"] = hexutil.Uint64(index)
	if tx.IsDepositTx() {
		if !tx.IsSystemTx() {
			delete(response, "isSystemTx")
		}
		maps.Copy(response,
			jsonObject{"gasPrice": "0x0", "nonce": "0x1", "v": "0x0", "r": "0x0", "s": "0x0",
				"depositReceiptVersion": "0x1"})
		return response, nil
	}
	from, err := types.Sender(types.LatestSignerForChainID(chainID), tx)
	if err != nil {
		return nil, err
	}
	response["from"] = from
	response["gasPrice"] = (*hexutil.Big)(new(big.Int).Add(block.BaseFee(),
		tx.EffectiveGasTipValue(block.BaseFee())))
	return response, nil
}
