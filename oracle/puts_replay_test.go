package main

import (
	"encoding/hex"
	"path/filepath"
	"testing"
)

func TestStreamBytesMatchesSplitmix64Vector(t *testing.T) {
	// Published test vectors give e220a8397b1dcdaf as the first number for seed 0.
	if found := hex.EncodeToString(streamBytes(0, 9)); found[:16] != "afcd1d7b39a820e2" || len(found) != 18 {
		t.Errorf("expected 9 bytes from afcd1d7b39a820e2, found %s", found)
	}
}

func TestSequenceWithoutPutsIsANewStore(t *testing.T) {
	found, err := replaySequence(txSequence{File: filepath.Join(t.TempDir(), "a.db"), PageSize: 4096})
	if err != nil {
		t.Fatal(err)
	}
	if found.SHA256 != "b24dbb4a8f6aab1889ef86979842d9a3c4f90ab7fadab0e9a93909a514e20569" {
		t.Errorf("expected the bytes of NewBoltStore, found %+v", found)
	}
}

func TestReopeningCommitsATransaction(t *testing.T) {
	dir := t.TempDir()
	tx := plannedTx{Bucket: logBucket, Puts: []plannedPut{{Key: hexBytes("key"), Len: 5000, Seed: 7}}}
	keptOpen, err := replaySequence(txSequence{File: filepath.Join(dir, "a.db"), Txs: []plannedTx{tx}})
	if err != nil {
		t.Fatal(err)
	}
	tx.Reopen = true
	reopened, err := replaySequence(txSequence{File: filepath.Join(dir, "b.db"), Txs: []plannedTx{tx}})
	if err != nil {
		t.Fatal(err)
	}
	if keptOpen.SHA256 == reopened.SHA256 {
		t.Error("expected the reopened file to differ by its transaction, found equal bytes")
	}
}
