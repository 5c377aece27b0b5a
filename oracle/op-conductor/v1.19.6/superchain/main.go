// Command superchain writes superchain-configs.zip and its checksum to the directory that its
// argument names. Upstream's build generates these files and op-core/superchain embeds them, but
// the published module lacks them. The archive contains no chains.
package main

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
)

const archiveName = "superchain-configs.zip"

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: superchain DIRECTORY")
		os.Exit(2)
	}
	if err := writeArchive(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "superchain:", err)
		os.Exit(2)
	}
}

// writeArchive writes the archive and its SHA-256, which op-conductor verifies at startup.
func writeArchive(directory string) error {
	archive, err := emptyArchive()
	if err != nil {
		return err
	}
	path := filepath.Join(directory, archiveName)
	if err := os.WriteFile(path, archive, 0o644); err != nil {
		return err
	}
	sum := fmt.Sprintf("%x  %s\n", sha256.Sum256(archive), archiveName)
	return os.WriteFile(path+".sha256", []byte(sum), 0o644)
}

// emptyArchive returns a zip file with the two entries that op-core/superchain/chain.go opens, an
// empty zstd dictionary and an empty list of chains.
func emptyArchive() ([]byte, error) {
	var archive bytes.Buffer
	writer := zip.NewWriter(&archive)
	for _, file := range []struct{ name, content string }{{"dictionary", ""}, {"chains.json", "{}"}} {
		entry, err := writer.Create(file.name)
		if err != nil {
			return nil, err
		}
		if _, err := entry.Write([]byte(file.content)); err != nil {
			return nil, err
		}
	}
	err := writer.Close()
	return archive.Bytes(), err
}
