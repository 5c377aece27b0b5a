package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"
)

// jsonObject is a JSON object that is built for output.
type jsonObject map[string]any

// eventLog prints each event as a JSON line, and keeps the lines for GET /events.
type eventLog struct {
	mu    sync.Mutex
	out   *os.File
	start time.Time
	lines bytes.Buffer
}

func newEventLog(out *os.File) *eventLog {
	return &eventLog{out: out, start: time.Now()}
}

// record prints and stores an event with its time and the given details.
func (l *eventLog) record(event string, details jsonObject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	line := jsonObject{
		"time": now.Format(time.RFC3339Nano), "ms": now.Sub(l.start).Milliseconds(), "event": event,
	}
	for key, value := range details {
		line[key] = value
	}
	encoded, err := json.Marshal(line)
	if err == nil {
		encoded = append(encoded, '\n')
		l.lines.Write(encoded)
		_, err = l.out.Write(encoded)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "stub: event lost:", err)
	}
}

// serve responds with all events so far.
func (l *eventLog) serve(w http.ResponseWriter, _ *http.Request) {
	l.mu.Lock()
	lines := bytes.Clone(l.lines.Bytes())
	l.mu.Unlock()
	w.Header().Set("Content-Type", "application/x-ndjson")
	_, _ = w.Write(lines)
}
