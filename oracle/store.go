// This file opens bolt databases and Raft stores. The parts that depend on the version of
// raft-boltdb are in store_v1.go and store_v2.go.

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// The names and the file mode come from raft-boltdb (bolt_store.go) and op-conductor
// (consensus/raft.go NewRaftConsensus).
const (
	logFile       = "raft-log.db"
	stableFile    = "raft-stable.db"
	logBucket     = "logs"
	stableBucket  = "conf"
	storeFileMode = 0o600
)

// currentTermKey is the key of the current term in the stable store.
var currentTermKey = []byte("CurrentTerm")

// storeOptions holds the settings that tests vary. The zero value opens a store as raft-boltdb's
// NewBoltStore does.
type storeOptions struct {
	pageSize      int
	noSync        bool
	readOnly      bool
	newTimeFormat bool
	timeout       time.Duration
}

// readOnlyOptions returns options that time out if a running server holds the file lock.
func readOnlyOptions() storeOptions {
	return storeOptions{readOnly: true, timeout: time.Second}
}

// serverStores holds the log store and the stable store of one server.
type serverStores struct {
	log    *boltStore
	stable *boltStore
}

// openStores opens both stores in dir, and creates missing files.
func openStores(dir string, options storeOptions) (*serverStores, error) {
	log, err := openStore(filepath.Join(dir, logFile), options)
	if err != nil {
		return nil, fmt.Errorf("%s of %s: %w", logFile, dir, err)
	}
	stable, err := openStore(filepath.Join(dir, stableFile), options)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s of %s: %w", stableFile, dir, err), log.Close())
	}
	return &serverStores{log, stable}, nil
}

// Close closes both stores.
func (s *serverStores) Close() error {
	return errors.Join(s.log.Close(), s.stable.Close())
}

// readTerm returns the term that the stable store holds under key, or 0 if the key is missing.
func (s *serverStores) readTerm(key []byte) (uint64, error) {
	term, err := s.stable.GetUint64(key)
	// Raft also recognizes a missing key by the text of the error.
	if err != nil && err.Error() == "not found" {
		return term, nil
	}
	return term, err
}

// indexRange returns the first and the last index of a log. Both are 0 if the log is empty.
func indexRange(store *boltStore) (first, last uint64, err error) {
	first, err = store.FirstIndex()
	if err != nil {
		return 0, 0, err
	}
	last, err = store.LastIndex()
	return first, last, err
}

// requireFile returns an error if path does not exist. Before version 1.4, bbolt creates a missing
// file even in read-only mode.
func requireFile(path string) error {
	_, err := os.Stat(path)
	return err
}

// toBoltOptions applies the options to a copy of bolt's defaults.
func (options storeOptions) toBoltOptions() (*boltOptions, error) {
	boltOpts := *defaultBoltOptions
	boltOpts.ReadOnly = options.readOnly
	boltOpts.Timeout = options.timeout
	return &boltOpts, setPageSize(&boltOpts, options.pageSize)
}

// openStore opens one file through raft-boltdb.
func openStore(path string, options storeOptions) (*boltStore, error) {
	boltOpts, err := options.toBoltOptions()
	if err != nil {
		return nil, err
	}
	settings := storeSettings{Path: path, BoltOptions: boltOpts, NoSync: options.noSync}
	if options.newTimeFormat {
		if err := useNewTimeFormat(&settings); err != nil {
			return nil, err
		}
	}
	return newStore(settings)
}

// openDB opens one file directly through bolt.
func openDB(path string, options storeOptions) (*boltDB, error) {
	boltOpts, err := options.toBoltOptions()
	if err != nil {
		return nil, err
	}
	db, err := openBolt(path, storeFileMode, boltOpts)
	if err != nil {
		return nil, err
	}
	db.NoSync = options.noSync
	return db, nil
}

// encodeMsgpack encodes value as the log store does.
func encodeMsgpack(value any) ([]byte, error) {
	var encoded []byte
	err := newMsgpackEncoder(&encoded, logCodecHandle()).Encode(value)
	return encoded, err
}

// decodeMsgpack decodes into value as the log store does.
func decodeMsgpack(encoded []byte, value any) error {
	return newMsgpackDecoder(encoded, logCodecHandle()).Decode(value)
}
