// This file makes single JSON-RPC methods fail.

package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
)

// failureCode is JSON-RPC's "invalid params". It differs from the code that go-ethereum gives to a wrapped error.
const failureCode = -32602

// failure describes how the next calls of one method fail.
type failure struct {
	// Count is the number of calls that still fail.
	Count int
	// HasEffect makes a call take effect before it fails, as if its response were lost.
	HasEffect bool
}

// failures holds the pending failure of each method.
type failures struct {
	mu       sync.Mutex
	byMethod map[string]failure
}

func (f *failures) set(method string, pending failure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byMethod == nil {
		f.byMethod = map[string]failure{}
	}
	f.byMethod[method] = pending
}

// take counts one call of a method, and returns the failure that was pending before it.
func (f *failures) take(method string) failure {
	f.mu.Lock()
	defer f.mu.Unlock()
	pending := f.byMethod[method]
	if pending.Count > 0 {
		f.byMethod[method] = failure{pending.Count - 1, pending.HasEffect}
	}
	return pending
}

// serve passes a request to server, unless its method must fail. A batch never fails.
func (f *failures) serve(w http.ResponseWriter, r *http.Request, server http.Handler) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	var call struct {
		ID     json.RawMessage
		Method string
	}
	_ = json.Unmarshal(body, &call)
	pending := f.take(call.Method)
	if pending.Count <= 0 {
		server.ServeHTTP(w, r)
		return
	}
	if pending.HasEffect {
		server.ServeHTTP(httptest.NewRecorder(), r)
	}
	w.Header().Set("Content-Type", "application/json")
	cause := jsonObject{"code": failureCode, "message": "simulated failure of " + call.Method}
	_ = json.NewEncoder(w).Encode(jsonObject{"jsonrpc": "2.0", "id": call.ID, "error": cause})
}
