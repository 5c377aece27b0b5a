// Command stub simulates the op-node and the execution client of one sequencer, and records the
// calls that op-conductor makes. Both programs share one port, unless --client-addr is given.
//
// POST / accepts single and batched JSON-RPC requests, and GET /events returns the recorded calls.
// POST /control accepts the requests of both programs and of the namespace stub, also during a
// simulated failure. GET /healthz and GET /healthz.json are the health checks of rollup-boost, and
// GET /flashblocks is its WebSocket stream.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

func main() {
	addr := flag.String("addr", "127.0.0.1:8545", "`address` to listen on")
	clientAddr := flag.String("client-addr", "", "separate `address` for the execution client")
	file := flag.String("head-file", "",
		"`file` with the seeded block: an SSZ envelope as op-conductor's log holds it (required)")
	mode := flag.String("head", "seeded",
		"the `head`: seeded, its parent, its child, or still (the seeded block of a halted chain)")
	blockTime := flag.Duration("block-time", 2*time.Second,
		"`time` after which syncStatus counts a block more")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *addr, *clientAddr, *file, *mode, *blockTime)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "stub:", err)
		os.Exit(2)
	}
}

// run serves the simulated sequencer on addr until ctx is done.
func run(ctx context.Context, addr, clientAddr, file, mode string, blockTime time.Duration) error {
	seeded, err := readEnvelope(file)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	s, err := newSequencer(seeded, mode, blockTime)
	if err != nil {
		return err
	}
	programs := []program{opNode, executionClient}
	if clientAddr != "" {
		programs = []program{opNode}
		handler, err := s.handler(executionClient)
		if err != nil {
			return err
		}
		listener, err := net.Listen("tcp", clientAddr)
		if err != nil {
			return err
		}
		defer listener.Close()
		go func() { _ = http.Serve(listener, handler) }()
	}
	handler, err := s.handler(programs...)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	s.events.record("started", jsonObject{"address": listener.Addr().String(), "head": s.head.ref})
	server := &http.Server{Handler: handler}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	s.events.record("stopped", nil)
	return nil
}

// readEnvelope decodes an SSZ envelope. Like op-conductor's state machine, it tries the Isthmus
// format and then the Ecotone format.
func readEnvelope(file string) (*eth.ExecutionPayloadEnvelope, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var errs error
	for _, version := range []eth.BlockVersion{eth.BlockV4, eth.BlockV3} {
		var envelope eth.ExecutionPayloadEnvelope
		if err := envelope.UnmarshalSSZ(version, uint32(len(content)), bytes.NewReader(content)); err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		return &envelope, nil
	}
	return nil, errs
}

// handler returns the routes of a port that serves the given programs.
func (s *sequencer) handler(programs ...program) (http.Handler, error) {
	server, err := s.rpcServer(programs...)
	if err != nil {
		return nil, err
	}
	control, err := s.rpcServer(opNode, executionClient, testControl)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		if s.hasFault(crashed) {
			// The server closes the connection without a response.
			panic(http.ErrAbortHandler)
		}
		s.failures.serve(w, r, server)
	})
	mux.Handle("POST /control", control)
	mux.HandleFunc("GET /events", s.events.serve)
	if slices.Contains(programs, executionClient) {
		mux.HandleFunc("GET /healthz", s.serveBuilderHealth)
		mux.HandleFunc("GET /healthz.json", s.serveBuilderHealthAsJSON)
		mux.HandleFunc("GET /flashblocks", serveFlashblocks)
	}
	return mux, nil
}
