// This file defines the JSON forms of Raft's types, which several subcommands share.

package main

import (
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/hashicorp/raft"
)

// jsonObject is a JSON object that is built for output.
type jsonObject map[string]any

// hexBytes is a byte slice that appears in JSON as a hexadecimal string. A nil slice appears as
// null, because msgpack distinguishes nil from empty.
type hexBytes []byte

// MarshalJSON implements json.Marshaler.
func (b hexBytes) MarshalJSON() ([]byte, error) {
	if b == nil {
		return []byte("null"), nil
	}
	return json.Marshal(hex.EncodeToString(b))
}

// UnmarshalJSON implements json.Unmarshaler.
func (b *hexBytes) UnmarshalJSON(text []byte) error {
	var digits *string
	if err := json.Unmarshal(text, &digits); err != nil {
		return err
	}
	*b = nil
	if digits == nil {
		return nil
	}
	decoded, err := hex.DecodeString(*digits)
	*b = append(hexBytes{}, decoded...)
	return err
}

// server is the JSON form of raft.Server.
type server struct {
	Suffrage raft.ServerSuffrage `json:"suffrage"`
	ID       raft.ServerID       `json:"id"`
	Address  raft.ServerAddress  `json:"address"`
}

// configuration is the JSON form of raft.Configuration.
type configuration struct {
	Servers []server `json:"servers"`
}

func fromRaftConfiguration(c raft.Configuration) *configuration {
	servers := make([]server, 0, len(c.Servers))
	for _, s := range c.Servers {
		servers = append(servers, server{s.Suffrage, s.ID, s.Address})
	}
	return &configuration{servers}
}

func (c *configuration) toRaft() raft.Configuration {
	var converted raft.Configuration
	for _, s := range c.Servers {
		converted.Servers = append(converted.Servers,
			raft.Server{Suffrage: s.Suffrage, ID: s.ID, Address: s.Address})
	}
	return converted
}

// logEntry is the JSON form of raft.Log, in both the input of write and the output of read.
type logEntry struct {
	Index         uint64         `json:"index"`
	Term          uint64         `json:"term"`
	Type          raft.LogType   `json:"type"`
	Data          hexBytes       `json:"data"`
	Extensions    hexBytes       `json:"extensions"`
	AppendedAt    time.Time      `json:"appended_at"`
	Configuration *configuration `json:"configuration,omitempty"`
}

// fromRaftLog converts a log entry, and decodes its data if it is a configuration entry.
func fromRaftLog(log *raft.Log) (logEntry, error) {
	e := logEntry{
		Index:      log.Index,
		Term:       log.Term,
		Type:       log.Type,
		Data:       log.Data,
		Extensions: log.Extensions,
		AppendedAt: log.AppendedAt,
	}
	if log.Type != raft.LogConfiguration {
		return e, nil
	}
	// raft.DecodeConfiguration panics on invalid data.
	err := catchPanic(func() error {
		e.Configuration = fromRaftConfiguration(raft.DecodeConfiguration(log.Data))
		return nil
	})
	return e, err
}

// toRaft converts the entry to a raft.Log. If Data is nil, the encoded Configuration is used as
// data.
func (e logEntry) toRaft() *raft.Log {
	log := &raft.Log{
		Index:      e.Index,
		Term:       e.Term,
		Type:       e.Type,
		Data:       e.Data,
		Extensions: e.Extensions,
		AppendedAt: e.AppendedAt,
	}
	if e.Data == nil && e.Configuration != nil {
		log.Data = raft.EncodeConfiguration(e.Configuration.toRaft())
	}
	return log
}
