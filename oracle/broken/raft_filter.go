// This file filters the Raft requests that op-conductor receives.

package main

import (
	"bufio"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// hiddenRaftPort is op-conductor's Raft port while the wrapper listens on the real one. It is
// reachable for peers, which recognize a wrapped server by it.
const hiddenRaftPort = "8548"

// rpcType is the byte that precedes each request. (hashicorp/raft net_transport.go)
type rpcType byte

const (
	appendEntries   rpcType = 0
	installSnapshot rpcType = 2
	timeoutNow      rpcType = 3
	requestPreVote  rpcType = 4
)

// peer is the IP address of the server that sent a request.
type peer string

// runsOldRelease returns whether the peer runs op-conductor without this filter.
func (p peer) runsOldRelease() bool {
	connection, err := net.Dial("tcp", net.JoinHostPort(string(p), hiddenRaftPort))
	if err == nil {
		_ = connection.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// refuseFromOldRelease refuses one kind of request if the other release sends it.
func (r *release) refuseFromOldRelease(refused rpcType) {
	r.refuseRaftRequests(func(kind rpcType, sender peer) bool { return kind == refused && sender.runsOldRelease() })
}

// refuseRaftRequests closes the connection of each request for which isRefused returns true.
func (r *release) refuseRaftRequests(isRefused func(rpcType, peer) bool) {
	listener, err := net.Listen("tcp", ":"+r.flag("consensus.port"))
	exitOnError(err)
	r.setFlag("consensus.port", hiddenRaftPort)
	go func() {
		for {
			client, err := listener.Accept()
			exitOnError(err)
			go relayRaft(client, isRefused)
		}
	}()
}

// relayRaft passes requests to op-conductor until one is refused or a connection ends.
func relayRaft(client net.Conn, isRefused func(rpcType, peer) bool) {
	defer client.Close()
	server, err := net.Dial("tcp", "127.0.0.1:"+hiddenRaftPort)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	}()

	sender := peer(client.RemoteAddr().(*net.TCPAddr).IP.String())
	input := bufio.NewReader(client)
	output := bufio.NewWriter(server)
	for {
		kind, err := input.ReadByte()
		if err != nil || isRefused(rpcType(kind), sender) || output.WriteByte(kind) != nil {
			return
		}
		// Decoding finds the end of the request.
		var request struct{}
		err = codec.NewDecoder(io.TeeReader(input, output), &codec.MsgpackHandle{}).Decode(&request)
		if err != nil || output.Flush() != nil {
			return
		}
		// The snapshot follows its request, and Raft does not reuse the connection.
		if rpcType(kind) == installSnapshot {
			_, _ = io.Copy(server, input)
			return
		}
	}
}
