// This file implements the puts subcommand, which replays bolt transactions and hashes the
// resulting files for byte-exact comparisons.

package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
)

// txSequence describes every transaction of one file, from its creation.
type txSequence struct {
	File     string      `json:"file"`
	PageSize int         `json:"page_size"`
	Txs      []plannedTx `json:"txs"`
}

// plannedTx is one write transaction. If Reopen is set, the file is closed and opened again first.
type plannedTx struct {
	Reopen bool         `json:"reopen"`
	Bucket string       `json:"bucket"`
	Puts   []plannedPut `json:"puts"`
	// Delete holds the first and the last key of a range that is deleted before the puts, in the
	// same way as raft-boltdb's DeleteRange.
	Delete []hexBytes `json:"delete"`
}

// plannedPut is one key and value. If Value is empty, the value is streamBytes(Seed, Len).
type plannedPut struct {
	Key   hexBytes `json:"key"`
	Len   int      `json:"len"`
	Seed  uint64   `json:"seed"`
	Value hexBytes `json:"value"`
}

// fileDigest is the size and the hash of a file.
type fileDigest struct {
	File   string `json:"file"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
}

// runPuts replays each sequence on standard input, and prints the digest of its file.
func runPuts(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("puts", flag.ExitOnError)
	keep := flags.Bool("keep", true, "keep the files; false removes each after hashing")
	_ = flags.Parse(args)
	decoder := json.NewDecoder(bufio.NewReader(os.Stdin))
	decoder.DisallowUnknownFields()
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	for ctx.Err() == nil {
		var sequence txSequence
		if err := decoder.Decode(&sequence); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		result, err := replaySequence(sequence)
		if err != nil {
			return fmt.Errorf("%s: %w", sequence.File, err)
		}
		if err := printJSON(out, result); err != nil {
			return err
		}
		if !*keep {
			if err := os.Remove(sequence.File); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// replaySequence recreates the file of a sequence, and returns its digest.
func replaySequence(sequence txSequence) (fileDigest, error) {
	if err := os.Remove(sequence.File); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fileDigest{}, err
	}
	if err := replayTransactions(sequence); err != nil {
		return fileDigest{}, err
	}
	return hashFile(sequence.File)
}

// replayTransactions opens the file, commits each transaction, and closes the file.
func replayTransactions(sequence txSequence) (err error) {
	db, err := openAndInitialize(sequence)
	if err != nil {
		return err
	}
	defer func() {
		if db != nil {
			err = errors.Join(err, db.Close())
		}
	}()
	for _, tx := range sequence.Txs {
		if tx.Reopen {
			if err := db.Close(); err != nil {
				return err
			}
			if db, err = openAndInitialize(sequence); err != nil {
				return err
			}
		}
		if err := db.Update(tx.apply); err != nil {
			return err
		}
	}
	return nil
}

// openAndInitialize opens the file, and commits the transaction with which raft-boltdb's initialize
// creates its buckets at every start.
func openAndInitialize(sequence txSequence) (*boltDB, error) {
	db, err := openDB(sequence.File, storeOptions{pageSize: sequence.PageSize, noSync: true})
	if err != nil {
		return nil, err
	}
	err = db.Update(func(tx *boltTx) error {
		for _, name := range []string{logBucket, stableBucket} {
			if _, err := tx.CreateBucketIfNotExists([]byte(name)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// apply performs the deletions and then the puts in tx.
func (t plannedTx) apply(tx *boltTx) error {
	bucket := tx.Bucket([]byte(t.Bucket))
	if bucket == nil {
		return fmt.Errorf("expected bucket %s or %s, found %q", logBucket, stableBucket, t.Bucket)
	}
	if len(t.Delete) == 2 {
		cursor := bucket.Cursor()
		for key, _ := cursor.Seek(t.Delete[0]); key != nil && bytes.Compare(key, t.Delete[1]) <= 0; key, _ = cursor.Next() {
			if err := cursor.Delete(); err != nil {
				return err
			}
		}
	}
	for _, put := range t.Puts {
		value := []byte(put.Value)
		if len(value) == 0 {
			value = streamBytes(put.Seed, put.Len)
		}
		if err := bucket.Put(put.Key, value); err != nil {
			return err
		}
	}
	return nil
}

// hashFile returns the size and the SHA-256 of a file.
func hashFile(path string) (fileDigest, error) {
	file, err := os.Open(path)
	if err != nil {
		return fileDigest{}, err
	}
	defer file.Close()
	hasher := sha256.New()
	size, err := io.Copy(hasher, file)
	return fileDigest{path, size, hex.EncodeToString(hasher.Sum(nil))}, err
}
