// This file simulates the stream of flashblocks that rollup-boost sends, and the clients of that stream.

package main

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"
)

const (
	// streamLen is the number of flashblocks after which the stream ends, so that its reader must reconnect.
	streamLen          = 20
	flashblockInterval = 100 * time.Millisecond
	// sampleLen is the number of flashblocks that the client reads.
	sampleLen = 5
	// silenceTimeout is the time after which the client concludes that no flashblock comes.
	silenceTimeout = 2 * time.Second
	// reconnectDelay is the time between two attempts of the lasting client to connect.
	reconnectDelay = 250 * time.Millisecond
)

// flashblock returns a message of the stream. It stays below the 32 KiB that op-conductor reads.
func flashblock(index int) string {
	return fmt.Sprintf(`{"index":%d,"diff":"%s"}`, index, strings.Repeat("ab", 8<<10))
}

var endedStreamCount atomic.Int64

// serveFlashblocks sends the stream to one reader. The streams end in turn as at a restart of rollup-boost, and as at
// its crash.
func serveFlashblocks(w http.ResponseWriter, r *http.Request) {
	connection, err := new(websocket.Upgrader).Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer connection.Close()
	for index := range streamLen {
		if connection.WriteMessage(websocket.TextMessage, []byte(flashblock(index))) != nil {
			return
		}
		time.Sleep(flashblockInterval)
	}
	if endedStreamCount.Add(1)%2 == 1 {
		_ = connection.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""))
	}
}

// dialRelay connects to op-conductor's WebSocket port at address. (op-conductor/rpc/ws)
func dialRelay(address string) (*websocket.Conn, error) {
	dialer := websocket.Dialer{HandshakeTimeout: silenceTimeout}
	connection, _, err := dialer.Dial((&url.URL{Scheme: "ws", Host: address, Path: "/ws"}).String(), nil)
	return connection, err
}

// readFlashblocks returns whether the port at address relays the stream. It fails if a flashblock is changed or left out.
func readFlashblocks(address string) (bool, error) {
	connection, err := dialRelay(address)
	if err != nil {
		return false, err
	}
	defer connection.Close()
	var first int
	for count := range sampleLen {
		_ = connection.SetReadDeadline(time.Now().Add(silenceTimeout))
		kind, message, err := connection.ReadMessage()
		if err != nil && count == 0 {
			return false, nil
		}
		if err != nil {
			return false, fmt.Errorf("the stream ended after %d flashblocks: %w", count, err)
		}
		if count == 0 {
			_, _ = fmt.Sscanf(string(message), `{"index":%d`, &first)
		}
		index := (first + count) % streamLen
		if kind != websocket.TextMessage || string(message) != flashblock(index) {
			return false, fmt.Errorf("expected the text of flashblock %d, found %d bytes of type %d: %.20s",
				index, len(message), kind, message)
		}
	}
	return true, nil
}

// subscription is one connection of the lasting client.
type subscription struct {
	// Seconds is the time from its start to its latest flashblock.
	Seconds  int  `json:"seconds"`
	HasEnded bool `json:"hasEnded"`
}

// subscriber is a lasting client. Like a real one, it answers pings, sends nothing else, and reconnects.
type subscriber struct {
	mu            sync.Mutex
	subscriptions []subscription
}

// run reads from the port at address until the stub exits.
func (s *subscriber) run(address string) {
	for ; ; time.Sleep(reconnectDelay) {
		if connection, err := dialRelay(address); err == nil {
			s.read(connection)
		}
	}
}

// read records a new subscription, and updates it until its connection ends.
func (s *subscriber) read(connection *websocket.Conn) {
	defer connection.Close()
	start := time.Now()
	s.mu.Lock()
	index := len(s.subscriptions)
	s.subscriptions = append(s.subscriptions, subscription{})
	s.mu.Unlock()

	for current := (subscription{}); !current.HasEnded; {
		if _, _, err := connection.ReadMessage(); err != nil {
			current.HasEnded = true
		} else {
			current.Seconds = int(time.Since(start).Seconds())
		}
		s.mu.Lock()
		s.subscriptions[index] = current
		s.mu.Unlock()
	}
}

// list returns the subscriptions so far, oldest first.
func (s *subscriber) list() []subscription {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]subscription{}, s.subscriptions...)
}
