package raftnet

import (
	"context"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pair returns a connection wrapped by the Partitioner, and its other end.
func pair(t *testing.T, p *Partitioner, names ...string) (local, remote net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = ln.Close() }()
	remote, err = net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	c, err := ln.Accept()
	require.NoError(t, err)
	local = p.Wrap(c, names...)
	t.Cleanup(func() { p.Stop(); _ = local.Close(); _ = remote.Close() })
	return local, remote
}

// expectSilence checks that neither data nor EOF arrives for a moment.
func expectSilence(t *testing.T, c net.Conn) {
	t.Helper()
	require.NoError(t, c.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	n, err := c.Read(make([]byte, 1))
	require.Zero(t, n)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, c.SetReadDeadline(time.Time{}))
}

func expect(t *testing.T, c net.Conn, want string) {
	t.Helper()
	require.NoError(t, c.SetReadDeadline(time.Now().Add(20*time.Second)))
	b := make([]byte, len(want))
	_, err := io.ReadFull(c, b)
	require.NoError(t, err)
	require.Equal(t, want, string(b))
}

func send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	_, err := c.Write([]byte(text))
	require.NoError(t, err)
}

func TestCutDelaysBothDirections(t *testing.T) {
	p := NewPartitioner()
	local, remote := pair(t, p, "b")
	send(t, local, "one")
	expect(t, remote, "one")
	p.Cut("b")
	send(t, local, "two")
	send(t, local, "three")
	send(t, remote, "four")
	expectSilence(t, remote)
	expectSilence(t, local)
	p.Heal()
	expect(t, remote, "twothree")
	expect(t, local, "four")
	send(t, local, "five")
	expect(t, remote, "five")
}

func TestCutAffectsOnlyNamedPeers(t *testing.T) {
	p := NewPartitioner()
	b, peerOfB := pair(t, p, "b")
	c, peerOfC := pair(t, p, "c")
	p.Cut("b")
	send(t, c, "x")
	expect(t, peerOfC, "x")
	send(t, b, "x")
	expectSilence(t, peerOfB)
	p.Cut()
	send(t, c, "y")
	expectSilence(t, peerOfC)
}

func TestCutHidesClose(t *testing.T) {
	p := NewPartitioner()
	local, remote := pair(t, p, "b")
	p.Cut("b")
	woken := make(chan error, 1)
	go func() { _, err := local.Read(make([]byte, 1)); woken <- err }()
	require.NoError(t, local.Close())
	assert.ErrorIs(t, <-woken, net.ErrClosed, "the reader of a closed connection")
	expectSilence(t, remote)
	p.Heal()
	_, err := remote.Read(make([]byte, 1))
	assert.ErrorIs(t, err, io.EOF, "after Heal")
}

func TestCutDelaysPendingRead(t *testing.T) {
	p := NewPartitioner()
	local, remote := pair(t, p, "b")
	reading, result := make(chan struct{}), make(chan error, 1)
	local.(*partitionedConn).Conn = onRead{local.(*partitionedConn).Conn, sync.OnceFunc(func() { close(reading) })}
	go func() { _, err := local.Read(make([]byte, 8)); result <- err }()
	<-reading
	p.Cut("b")
	send(t, remote, "late")
	require.NoError(t, local.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	require.ErrorIs(t, <-result, os.ErrDeadlineExceeded, "read during the cut")
	p.Heal()
	expect(t, local, "late")
}

// onRead calls a function before each read.
type onRead struct {
	net.Conn
	before func()
}

func (c onRead) Read(b []byte) (int, error) {
	c.before()
	return c.Conn.Read(b)
}

func TestCutBlocksDial(t *testing.T) {
	p := NewPartitioner()
	p.Cut("127.0.0.1:9")
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	_, _, err := Network{Partitioner: p}.Dial(ctx, "127.0.0.1:9", Hello{Kind: KindWatch})
	assert.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestCutBlocksWriteBeyondBuffer(t *testing.T) {
	p := NewPartitioner()
	local, _ := pair(t, p, "b")
	p.Cut("b")
	require.NoError(t, local.SetWriteDeadline(time.Now().Add(30*time.Millisecond)))
	block := make([]byte, maxDelayedBytes)
	n, err := local.Write(block)
	require.Equal(t, maxDelayedBytes, n, "the first block")
	require.NoError(t, err)
	_, err = local.Write(block)
	assert.ErrorIs(t, err, os.ErrDeadlineExceeded, "the second block")
}
