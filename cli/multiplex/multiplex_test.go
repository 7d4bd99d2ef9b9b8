package multiplex

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"
)

// startEcho starts a daemon that returns its input, and then "bye".
func startEcho(t *testing.T) (net.Listener, Dialer) {
	addr := &net.UnixAddr{Net: "unix", Name: filepath.Join(t.TempDir(), "s")}
	listener, err := net.ListenUnix("unix", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				_, _ = io.Copy(conn, io.MultiReader(conn, strings.NewReader("bye"))) // The client checks the result.
				_ = conn.Close()
			}()
		}
	}()
	return listener, func(context.Context) (*net.UnixConn, error) { return net.DialUnix("unix", nil, addr) }
}

func TestPlainClient(t *testing.T) {
	_, dial := startEcho(t)
	for _, input := range []string{"", "GET /", offer[:len(offer)-1]} {
		var out strings.Builder
		if err := Serve(t.Context(), strings.NewReader(input), &out, dial); err != nil || out.String() != input+"bye" {
			t.Errorf("%q: got %q, %v", input, &out, err)
		}
	}
}

func TestSession(t *testing.T) {
	daemon, dial := startEcho(t)
	near, far := net.Pipe()
	var server errgroup.Group
	server.Go(func() error { return Serve(t.Context(), far, far, dial) })
	session, err := Offer(near)
	if err != nil {
		t.Fatal(err)
	}
	// All connections send more than their windows hold, and are read one after another.
	data := bytes.Repeat([]byte("0123456789"), streamWindow/4)
	var conns []net.Conn
	var writers errgroup.Group
	for range 12 {
		conn, err := session.Dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
		writers.Go(func() error {
			_, err := conn.Write(data)
			return errors.Join(err, conn.(*Pipes).CloseWrite())
		})
	}
	for _, conn := range conns {
		got, err := io.ReadAll(conn)
		if err := errors.Join(err, conn.Close()); err != nil || string(got) != string(data)+"bye" {
			t.Fatalf("got %d bytes for %d: %v", len(got), len(data), err)
		}
	}
	if err := errors.Join(writers.Wait(), daemon.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := session.Dial(t.Context()); !errors.As(err, new(DialError)) {
		t.Errorf("without a daemon: %v", err)
	}
	if err := errors.Join(session.Close(), server.Wait()); err != nil {
		t.Error(err)
	}
}
