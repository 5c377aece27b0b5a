//go:build boltv1

package main

import (
	"errors"
	"fmt"
	"os"

	bolt "github.com/boltdb/bolt"
	"github.com/hashicorp/go-msgpack/codec"
	raftboltdb "github.com/hashicorp/raft-boltdb"
)

// These aliases let the other files compile against either version of raft-boltdb.
type (
	boltStore     = raftboltdb.BoltStore
	storeSettings = raftboltdb.Options
	boltDB        = bolt.DB
	boltTx        = bolt.Tx
	boltOptions   = bolt.Options
)

var (
	newStore           = raftboltdb.New
	openBolt           = bolt.Open
	defaultBoltOptions = bolt.DefaultOptions
	newMsgpackEncoder  = codec.NewEncoderBytes
	newMsgpackDecoder  = codec.NewDecoderBytes
)

// setPageSize accepts only the system's page size, because boltdb/bolt 1.3.1 has no option for
// another size.
func setPageSize(_ *boltOptions, pageSize int) error {
	if pageSize != 0 && pageSize != os.Getpagesize() {
		return fmt.Errorf("boltdb/bolt 1.3.1 writes pages of the system's %d bytes only, asked for %d", os.Getpagesize(), pageSize)
	}
	return nil
}

// logCodecHandle returns the settings with which the store encodes a raft.Log (raft-boltdb util.go
// encodeMsgPack).
func logCodecHandle() *codec.MsgpackHandle { return &codec.MsgpackHandle{} }

// useNewTimeFormat always fails, because raft-boltdb v1 has only one encoding for timestamps.
func useNewTimeFormat(*storeSettings) error {
	return errors.New("raft-boltdb v1 has one form of times")
}
