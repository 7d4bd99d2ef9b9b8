package gitcontext

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
)

// Socket is the name of the socket on which the leader fetches repositories for a deployment from git. It is in the root
// directory of the deployment's sandbox.
const Socket = "contexts.sock"

const maxRequest = 64 << 10

type answer struct{ Dir, Error string }

// Serve answers one Request on each connection, one after the other, until ctx is canceled. fetch returns the directory
// with the commit's files, by the path that it has for the client.
func Serve(ctx context.Context, l net.Listener, fetch func(context.Context, Request) (dir string, err error)) {
	defer l.Close()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		serveOne(ctx, conn, fetch)
	}
}

func serveOne(ctx context.Context, conn net.Conn, fetch func(context.Context, Request) (string, error)) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var r Request
	var a answer
	err := json.NewDecoder(io.LimitReader(conn, maxRequest)).Decode(&r)
	if err == nil {
		a.Dir, err = fetch(ctx, r)
	}
	if err != nil {
		a.Error = err.Error()
	}
	_ = json.NewEncoder(conn).Encode(a) // The client reports a missing answer.
}

// Through returns a Fetcher that asks the server on a socket. The server removes the files.
func Through(socket string) Fetcher {
	return func(ctx context.Context, r Request) (string, func(), error) {
		var dialer net.Dialer
		conn, err := dialer.DialContext(ctx, "unix", socket)
		if err != nil {
			return "", nil, err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		var a answer
		if err = json.NewEncoder(conn).Encode(r); err == nil {
			err = json.NewDecoder(conn).Decode(&a)
		}
		switch {
		case err != nil:
			return "", nil, fmt.Errorf("ask the leader for the repository: %w", err)
		case a.Error != "":
			return "", nil, errors.New(a.Error)
		}
		return a.Dir, func() {}, nil
	}
}
