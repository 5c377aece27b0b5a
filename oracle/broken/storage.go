// This file changes a server's files while op-conductor is not running.

package main

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"
)

const (
	logFile    = "raft-log.db"
	stableFile = "raft-stable.db"
)

// mark creates an empty file in the server's directory, and returns whether it already existed.
func (r *release) mark(name string) bool {
	_, err := os.Stat(r.path(name))
	exitOnError(os.MkdirAll(r.path(""), 0o755))
	exitOnError(os.WriteFile(r.path(name), nil, 0o644))
	return err == nil
}

// hasCrashed returns whether the previous start on this directory did not exit cleanly.
func (r *release) hasCrashed() bool {
	r.afterExit = func() { exitOnError(os.Remove(r.path("running"))) }
	return r.mark("running")
}

// moveState makes op-conductor use a copy of its databases in another storage directory.
func (r *release) moveState(storage string) {
	target := filepath.Join(storage, r.flag("raft.server.id"))
	r.setFlag("raft.storage.dir", storage)
	if _, err := os.Stat(target); err == nil {
		return
	}
	exitOnError(os.MkdirAll(target, 0o755))
	for _, name := range []string{logFile, stableFile} {
		if content, err := os.ReadFile(r.path(name)); err == nil {
			exitOnError(os.WriteFile(filepath.Join(target, name), content, 0o600))
		}
	}
}

func (r *release) deleteVote() {
	r.updateBucket(stableFile, "conf", func(bucket *bbolt.Bucket) error {
		return errors.Join(bucket.Delete([]byte("LastVoteTerm")), bucket.Delete([]byte("LastVoteCand")))
	})
}

func (r *release) deleteLastEntry() {
	r.updateBucket(logFile, "logs", func(bucket *bbolt.Bucket) error {
		key, _ := bucket.Cursor().Last()
		return bucket.Delete(key)
	})
}

// lastIndex returns the index of the last entry in the log, or 0 if there is none.
func (r *release) lastIndex() (index uint64) {
	r.updateBucket(logFile, "logs", func(bucket *bbolt.Bucket) error {
		if key, _ := bucket.Cursor().Last(); key != nil {
			index = binary.BigEndian.Uint64(key)
		}
		return nil
	})
	return index
}

// updateBucket runs update in a transaction. It creates the file and the bucket if they are missing.
func (r *release) updateBucket(file, name string, update func(*bbolt.Bucket) error) {
	db, err := bbolt.Open(r.path(file), 0o600, nil)
	exitOnError(err)
	exitOnError(db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists([]byte(name))
		if err != nil {
			return err
		}
		return update(bucket)
	}))
	exitOnError(db.Close())
}
