// Command payments prints COUNT signed transactions, one per line, from the account that the real
// stack's genesis funds. Each can be sent once. Tests use them to make two sequencers produce
// different blocks.
package main

import (
	"fmt"
	"math/big"
	"os"
	"strconv"

	"github.com/ethereum/go-ethereum/common/hexutil"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
)

// must returns value, or exits with status 2 if err is not nil.
func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	return value
}

func main() {
	// This key is public. It belongs to the first account of most test chains.
	key := must(crypto.HexToECDSA("ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80"))
	to := crypto.PubkeyToAddress(key.PublicKey)
	chainID := big.NewInt(901)
	for nonce := range must(strconv.ParseUint(os.Args[1], 10, 64)) {
		fields := types.DynamicFeeTx{
			ChainID: chainID, Nonce: nonce, To: &to, Gas: 23_400, GasTipCap: big.NewInt(1_000_000),
			GasFeeCap: big.NewInt(2_000_000_000),
			// The list costs 2,400 gas. op-reth refunds nothing to a transaction that uses only the
			// minimum, so blocks would have no post-execution transaction.
			AccessList: types.AccessList{{Address: to}},
		}
		transaction := must(types.SignNewTx(key, types.LatestSignerForChainID(chainID), &fields))
		fmt.Println(hexutil.Encode(must(transaction.MarshalBinary())))
	}
}
