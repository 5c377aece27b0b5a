// Command stub simulates the op-node and the execution client of one sequencer on a single port,
// and records the calls that op-conductor makes. POST / accepts single and batched JSON-RPC
// requests, and GET /events returns the recorded calls. POST /control accepts the same requests,
// also while stub_setFault simulates a crash. GET /healthz and GET /healthz.json are the health
// checks of rollup-boost.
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
	"syscall"
	"time"

	"github.com/ethereum/go-ethereum/rpc"

	"github.com/ethereum-optimism/optimism/op-service/eth"
)

func main() {
	addr := flag.String("addr", "127.0.0.1:8545", "`address` to listen on")
	file := flag.String("head-file", "",
		"`file` with the seeded block: an SSZ envelope as op-conductor's log holds it (required)")
	mode := flag.String("head", "seeded",
		"the `head`: seeded, its parent, its child, or still (the seeded block of a halted chain)")
	blockTime := flag.Duration("block-time", 2*time.Second,
		"`time` after which syncStatus counts a block more")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *addr, *file, *mode, *blockTime)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "stub:", err)
		os.Exit(2)
	}
}

// run serves the simulated sequencer on addr until ctx is done.
func run(ctx context.Context, addr, file, mode string, blockTime time.Duration) error {
	seeded, err := readEnvelope(file)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	s, err := newSequencer(seeded, mode, blockTime)
	if err != nil {
		return err
	}
	handler, err := s.handler()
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

// handler returns the routes for JSON-RPC, the health checks and the event log.
func (s *sequencer) handler() (http.Handler, error) {
	server := rpc.NewServer()
	apis := map[string]any{
		"admin": adminAPI{s}, "optimism": optimismAPI{s}, "opp2p": p2pAPI{s}, "eth": ethAPI{s}, "stub": stubAPI{s},
		"net": netAPI{s}, "miner": minerAPI{},
	}
	for namespace, api := range apis {
		if err := server.RegisterName(namespace, api); err != nil {
			return nil, err
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		if s.hasFault(crashed) {
			// The server closes the connection without a response.
			panic(http.ErrAbortHandler)
		}
		server.ServeHTTP(w, r)
	})
	mux.Handle("POST /control", server)
	mux.HandleFunc("GET /healthz", s.serveBuilderHealth)
	mux.HandleFunc("GET /healthz.json", s.serveBuilderHealthAsJSON)
	mux.HandleFunc("GET /events", s.events.serve)
	return mux, nil
}
