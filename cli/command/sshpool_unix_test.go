//go:build unix

package command

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cli/multiplex"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
)

// TestConnectionsOfASessionOpenTogether has a server that confirms no connection until the client has asked for all.
func TestConnectionsOfASessionOpenTogether(t *testing.T) {
	const connections = 4
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	socket := &net.UnixAddr{Net: "unix", Name: filepath.Join(t.TempDir(), "s")}
	daemon, err := net.ListenUnix("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer daemon.Close()
	var dials atomic.Int32
	allAsked := make(chan struct{})
	dial := func(ctx context.Context) (*net.UnixConn, error) {
		n := dials.Add(1) - 1 // The server connects once before it reads the offer.
		if n == connections {
			close(allAsked)
		}
		if n > 0 {
			select {
			case <-allAsked:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		return net.DialUnix("unix", nil, socket)
	}
	own, remote := net.Pipe()
	go func() { _ = multiplex.Serve(ctx, remote, remote, dial) }()

	cli := New(ctx, build.Info{}, nil, io.Discard, io.Discard)
	defer cli.Close()
	if cli.ssh.host("ssh://server").session, err = multiplex.Offer(own); err != nil {
		t.Fatal(err)
	}
	connect := func() error {
		conn, err := cli.dialSSH(ctx, "ssh://server")
		if err != nil {
			return err
		}
		return conn.Close()
	}
	if err := client.Together(slices.Repeat([]func() error{connect}, connections)...); err != nil {
		t.Error(err)
	}
}
