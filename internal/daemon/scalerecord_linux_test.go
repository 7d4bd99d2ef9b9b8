package daemon

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"time"

	"github.com/shoal-cluster/shoal/cluster/ca"
)

// The "record" scenario measures the minimum cost of a change that must reach all nodes: the leader encrypts
// and writes one TLS record per node. The scenario uses separate connections that the benchmark opens.

const (
	recordProtocol = "record"
	recordSize     = 600 // bytes needed to announce one additional published service
)

// connectRecords opens one connection per node to the process that simulates the workers.
func (b *scaleBench) connectRecords() (all []net.Conn) {
	b.t.Helper()
	config := issue(b.t, b.root, "m1", ca.RoleManager, time.Now()).ServerConfig(recordProtocol)
	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		b.t.Fatal(err)
	}
	defer l.Close()
	accepted := make(chan error, 1)
	go func() {
		for range b.nodes {
			conn, err := l.Accept()
			if err == nil {
				err = conn.(*tls.Conn).Handshake()
			}
			if err != nil {
				accepted <- err
				return
			}
			all = append(all, conn)
		}
		accepted <- nil
	}()
	b.workers(scaleCommand{Records: l.Addr().String(), Start: b.nodes})
	if err := <-accepted; err != nil {
		b.t.Fatal(err)
	}
	return all
}

func (b *scaleBench) sendRecords(to []net.Conn) {
	b.t.Helper()
	record := bytes.Repeat([]byte("x"), recordSize)
	for _, conn := range to {
		if _, err := conn.Write(record); err != nil {
			b.t.Fatal(err)
		}
	}
}

// readRecords opens connections from the workers' process to the leader's process, and discards what it reads
// until the connections close.
func readRecords(addr string, connections int) error {
	for range connections {
		conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{recordProtocol}})
		if err != nil {
			return err
		}
		go func() { _, _ = io.Copy(io.Discard, conn) }()
	}
	return nil
}
