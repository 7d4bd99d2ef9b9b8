//go:build linux

// Package sockets opens the Unix sockets on which the daemon serves its API, and keeps them open while no
// daemon is running. A container that mounts a socket is bound to that particular file, not to its path, so a
// new socket file would cut the container off. A socket file cannot be reused after the last process has
// closed the socket, so a small separate process (Hold) also keeps the sockets open.
package sockets

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/helper"
)

const (
	// controlSocket is the name of the socket in the data directory through which daemons connect to the
	// socket holder process.
	controlSocket = "sockets.sock"
	// takeTime limits how long a daemon waits to receive the previous daemon's sockets from the holder process.
	takeTime = 5 * time.Second
	// backlog is the listen backlog of the API sockets. The kernel reduces it to its own limit (net.core.somaxconn).
	backlog = 1 << 16
)

// Holder describes the process that keeps the API sockets open while no daemon is running.
type Holder struct {
	Dir string // the daemon's data directory, which only root can read
	// the command that starts the holder process, which must call Hold; Dir is appended so that the process
	// can be identified
	Command []string
}

// Sockets holds the daemon's API sockets, which stay open until Close is called. Close does not remove their files.
type Sockets struct {
	Listeners []net.Listener // in the same order as the paths passed to Open
	// the connection to the holder process, which learns from its closing that the daemon has exited; nil if
	// there is no holder process
	holder *net.UnixConn
}

// Open opens Unix sockets at the given paths. It reuses the previous daemon's sockets if the holder process
// still has them. If no holder process can be started, the API still works, but containers that mounted the
// sockets lose access when the daemon exits.
func Open(paths []string, h Holder, log *zap.Logger) (*Sockets, error) {
	holder, held, err := h.take()
	if err != nil {
		log.Warn("containers that mount the API socket will lose access to it when this daemon exits", zap.Error(err))
	}
	s := &Sockets{holder: holder}
	now := set{}
	for _, path := range paths {
		l, err := held.adopt(path)
		if err != nil {
			l, err = listen(path)
		}
		if err != nil {
			held.close()
			return nil, errors.Join(err, s.Close())
		}
		l.SetUnlinkOnClose(holder == nil)
		s.Listeners, now[path] = append(s.Listeners, l), l
	}
	for path := range held { // Clean up held sockets that are no longer used because the daemon's settings have changed.
		if now[path] == nil && refuses(dial(path)) {
			_ = os.Remove(path) // No daemon will listen on this path again.
		}
	}
	held.close()
	if holder != nil {
		if err := now.send(holder); err != nil {
			log.Warn("containers that mount the API socket will lose access to it when this daemon exits", zap.Error(err))
		}
	}
	return s, nil
}

// Close closes the daemon's sockets. The holder process then refuses clients until the next daemon starts.
func (s *Sockets) Close() error {
	var errs []error
	for _, l := range s.Listeners {
		if err := l.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	if s.holder != nil {
		errs = append(errs, s.holder.Close())
	}
	return errors.Join(errs...)
}

// adopt removes a held socket from the set and makes it accept connections again. It fails if the path now
// belongs to a different socket.
func (s set) adopt(path string) (*net.UnixListener, error) {
	l := s[path]
	if l == nil || !refuses(dial(path)) {
		return nil, fs.ErrNotExist
	}
	delete(s, path)
	fd, err := descriptor(l)
	if err == nil {
		err = errors.Join(openToGroup(path), unix.Listen(fd, backlog))
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// take connects to the holder process and receives the sockets that it holds. It starts a holder process if
// none is running.
func (h Holder) take() (*net.UnixConn, set, error) {
	dir, err := os.OpenFile(h.Dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	defer dir.Close()
	// Use a path through /proc, because a Unix socket address is limited to 108 bytes, which the data
	// directory's path may exceed.
	path := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), controlSocket)
	addr := &net.UnixAddr{Name: path, Net: "unix"}
	c, err := net.DialUnix("unix", nil, addr)
	if err == nil {
		_ = c.SetDeadline(time.Now().Add(takeTime)) // This call fails only if the connection is closed.
		held, err := receive(c)
		if err != nil {
			return nil, nil, errors.Join(fmt.Errorf("take over the API sockets of the previous daemon: %w", err), c.Close())
		}
		return c, held, c.SetDeadline(time.Time{})
	}
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ECONNREFUSED) {
		return nil, nil, err
	}
	if err := h.start(addr); err != nil {
		return nil, nil, fmt.Errorf("start the process that keeps the API's sockets: %w", err)
	}
	if c, err = net.DialUnix("unix", nil, addr); err != nil {
		return nil, nil, err
	}
	return c, nil, nil // A newly started holder process has no sockets yet, so there is no need to wait for its message.
}

func (h Holder) start(addr *net.UnixAddr) error {
	if err := os.Remove(addr.Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l, err := net.ListenUnix("unix", addr)
	if err != nil {
		return err
	}
	defer l.Close()
	l.SetUnlinkOnClose(false)
	if err := os.Chmod(addr.Name, 0o600); err != nil {
		return err
	}
	return helper.StartWithSocket(h.Command, h.Dir, l)
}
