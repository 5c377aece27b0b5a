// This file intercepts the JSON-RPC calls that op-conductor receives or makes.

package main

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
)

const (
	// hiddenAPIPort is op-conductor's RPC port while the wrapper listens on the real one.
	hiddenAPIPort = "8546"
	// sequencerProxyAddress is where op-conductor finds its op-node or execution client while the wrapper is in between.
	sequencerProxyAddress = "127.0.0.1:8547"
)

// call is an intercepted request.
type call struct {
	Version  string          `json:"jsonrpc"`
	ID       json.RawMessage `json:"id"`
	Method   string          `json:"method"`
	Params   json.RawMessage `json:"params,omitempty"`
	upstream string
}

// reply is the response to a call.
type reply struct {
	Version string          `json:"jsonrpc"`
	ID      json.RawMessage `json:"id"`
	Result  any             `json:"result"`
	Error   *replyError     `json:"error,omitempty"`
}

type replyError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

// newCall returns a call whose send method reaches the server at url.
func newCall(url string) call { return call{Version: "2.0", ID: json.RawMessage("1"), upstream: url} }

func success(result any) reply { return reply{Result: result} }

func failure(message string) reply { return reply{Error: &replyError{Code: -32000, Message: message}} }

// unknownMethod is go-ethereum's reply to a call of a method that the server lacks.
var unknownMethod = reply{Error: &replyError{Code: -32601, Message: "the method does not exist"}}

// forward returns the real server's reply. If there is none, the caller's connection is closed.
func (c call) forward() reply {
	body, err := json.Marshal(c)
	exitOnError(err)
	response, err := http.Post(c.upstream, "application/json", bytes.NewReader(body))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(response.Body)
	decoder.UseNumber()
	var decoded reply
	if decoder.Decode(&decoded) != nil {
		panic(http.ErrAbortHandler)
	}
	return decoded
}

// send makes another call to the real server.
func (c call) send(method string, params ...any) reply {
	encoded, err := json.Marshal(params)
	exitOnError(err)
	c.Method, c.Params = method, encoded
	return c.forward()
}

// interceptAPI lets handle answer the calls of one of op-conductor's methods, or of all if method is empty.
func (r *release) interceptAPI(method string, handle func(call) reply) {
	serveCalls(":"+r.flag("rpc.port"), "http://127.0.0.1:"+hiddenAPIPort, method, handle)
	r.setFlag("rpc.port", hiddenAPIPort)
}

// interceptOpNode lets handle answer op-conductor's calls of one of op-node's methods, or of all if method is empty.
func (r *release) interceptOpNode(method string, handle func(call) reply) {
	serveCalls(sequencerProxyAddress, r.flag("node.rpc"), method, handle)
	r.setFlag("node.rpc", "http://"+sequencerProxyAddress)
}

// interceptExecutionClient lets handle answer op-conductor's calls of one of the execution client's methods.
func (r *release) interceptExecutionClient(method string, handle func(call) reply) {
	serveCalls(sequencerProxyAddress, r.flag("execution.rpc"), method, handle)
	r.setFlag("execution.rpc", "http://"+sequencerProxyAddress)
}

// serveCalls serves address in the background, and forwards all other requests to upstream.
func serveCalls(address, upstream, method string, handle func(call) reply) {
	listener, err := net.Listen("tcp", address)
	exitOnError(err)
	target, err := url.Parse(upstream)
	exitOnError(err)
	handler := func(w http.ResponseWriter, request *http.Request) {
		if request.Method != http.MethodPost {
			httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, request)
			return
		}
		c := call{upstream: upstream}
		if err := json.NewDecoder(request.Body).Decode(&c); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		answer := call.forward
		if method == "" || method == c.Method {
			answer = handle
		}
		response := answer(c)
		response.Version, response.ID = c.Version, c.ID
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response)
	}
	go func() { exitOnError(http.Serve(listener, http.HandlerFunc(handler))) }()
}
