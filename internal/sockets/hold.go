//go:build linux

package sockets

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// controlFD is the file descriptor of the control socket, which the socket holder process inherits from
	// the daemon.
	controlFD = 3
	// lostCheck is how often the socket holder process checks whether its sockets are still reachable at their paths.
	lostCheck = time.Minute
)

// Hold runs the socket holder process. It keeps the daemon's API sockets open from the daemon's start, and
// passes them to the next daemon. While no daemon is running, clients are refused immediately. Hold returns
// when ctx is canceled, or when it has no sockets left, which happens if another process has
// replaced them with its own.
//
// Hold calls standIn whenever a daemon has exited, and calls the result before the next daemon gets the sockets.
func Hold(ctx context.Context, standIn func() (stop func())) error {
	file := os.NewFile(controlFD, "control")
	l, err := net.FileListener(file)
	if err != nil {
		return fmt.Errorf("this process must be started by the daemon, which passes it a control socket: %w", err)
	}
	_ = file.Close() // The listener has its own copy of the file descriptor.
	control := l.(*net.UnixListener)
	defer control.Close()
	defer context.AfterFunc(ctx, func() { _ = control.Close() })()
	return hold(ctx, control, lostCheck, standIn)
}

func hold(ctx context.Context, control *net.UnixListener, check time.Duration, standIn func() (stop func())) error {
	stopStandIn := func() {}
	defer func() { stopStandIn() }()
	held := set{}
	defer func() { held.close() }()
	for {
		_ = control.SetDeadline(time.Now().Add(check)) // This call fails only if the socket is closed.
		c, err := control.AcceptUnix()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			if held.dropLost(); len(held) == 0 {
				return nil
			}
			continue
		case err != nil:
			return err
		}
		stopStandIn()
		held = held.lend(ctx, c)
		for path, l := range held {
			refuse(path, l)
		}
		if ctx.Err() == nil {
			stopStandIn = standIn()
		}
	}
}

// lend passes the held sockets to a daemon and waits until that daemon exits. It returns the sockets that the
// daemon was listening on.
func (s set) lend(ctx context.Context, c *net.UnixConn) set {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	_ = s.send(c) // The error is ignored. If sending fails, the daemon has exited or already knows that no sockets are held.
	now, err := receive(c)
	if err != nil {
		return s // The daemon exited before it had opened its sockets.
	}
	s.close()
	_, _ = c.Read(make([]byte, 1)) // This read returns when the daemon exits.
	return now
}

// dropLost closes the held sockets whose paths now belong to a different socket.
func (s set) dropLost() {
	for path, l := range s {
		if !refuses(dial(path)) {
			_ = l.Close()
			delete(s, path)
		}
	}
}

// refuse makes connections to a held socket fail immediately, so that clients do not wait for a daemon that
// may never start. The kernel has no call for this, so refuse fills the socket's accept queue. Non-blocking
// clients then get EAGAIN, although blocking clients still wait. A daemon that does not know the holder
// treats such a socket as stale and replaces it.
func refuse(path string, l *net.UnixListener) {
	fd, err := descriptor(l)
	if err != nil || unix.Listen(fd, 0) != nil {
		return
	}
	for range backlog {
		if dial(path) == nil {
			return // This connection now fills the accept queue, and no real client is left waiting in the queue.
		}
		_ = l.SetDeadline(time.Now().Add(time.Second))
		c, err := l.Accept()
		if err != nil {
			return
		}
		_ = c.Close()
	}
}
