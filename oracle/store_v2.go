//go:build !boltv1

package main

import (
	"github.com/hashicorp/go-msgpack/v2/codec"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	bolt "go.etcd.io/bbolt"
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

// setPageSize sets the page size of new files. Zero selects the system's page size.
func setPageSize(options *boltOptions, pageSize int) error {
	options.PageSize = pageSize
	return nil
}

// logCodecHandle returns the settings with which the store encodes a raft.Log (raft-boltdb
// v2/util.go encodeMsgPack).
func logCodecHandle() *codec.MsgpackHandle {
	return &codec.MsgpackHandle{BasicHandle: codec.BasicHandle{TimeNotBuiltin: true}}
}

// useNewTimeFormat makes the store encode timestamps with msgpack's timestamp extension.
func useNewTimeFormat(settings *storeSettings) error {
	settings.MsgpackUseNewTimeFormat = true
	return nil
}
