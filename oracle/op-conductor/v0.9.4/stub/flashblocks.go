// This file simulates the stream of flashblocks that rollup-boost sends, and a client of that stream.

package main

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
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

// readFlashblocks connects to op-conductor's WebSocket port at address, and returns whether it relays the stream. It
// fails if a flashblock is changed or left out. (op-conductor/rpc/ws)
func readFlashblocks(address string) (bool, error) {
	dialer := websocket.Dialer{HandshakeTimeout: silenceTimeout}
	connection, _, err := dialer.Dial((&url.URL{Scheme: "ws", Host: address, Path: "/ws"}).String(), nil)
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
