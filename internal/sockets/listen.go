//go:build linux

package sockets

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"strconv"
	"syscall"
	"time"
)

const (
	socketMode = 0o660
	// socketGroup is the Unix group that has the same access to the API as root, as with Docker's own socket.
	socketGroup = "docker"
	probeTime   = time.Second
)

// listen opens a new Unix socket. It replaces a stale socket file, but not a socket on which another daemon
// is listening.
func listen(path string) (*net.UnixListener, error) {
	if err := removeStale(path); err != nil {
		return nil, err
	}
	// The socket is accessible only to its owner until openToGroup is called.
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen for the API: %w", err)
	}
	if err := openToGroup(path); err != nil {
		return nil, errors.Join(fmt.Errorf("prepare API socket: %w", err), l.Close())
	}
	return l, nil
}

func removeStale(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("listen for the API: %w", err)
	case info.IsDir():
		// The Docker engine creates a directory at this path if a container mounts the path while the socket
		// does not exist.
		if os.Remove(path) != nil {
			return fmt.Errorf("listen for the API: %s is a directory, and not empty", path)
		}
		return nil
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("listen for the API: %s exists and is not a socket", path)
	}
	if answersFor(path, probeTime) {
		return fmt.Errorf("listen for the API: another daemon already answers on %s", path)
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("remove stale API socket: %w", err)
	}
	return nil
}

// answersFor reports whether a socket keeps accepting connections for the whole given duration. A single
// attempt is not enough, because a socket that was just returned to the holder process (Hold) accepts
// connections for a moment before it starts refusing them.
func answersFor(path string, d time.Duration) bool {
	refused := 0
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(d / 20) {
		switch err := dial(path); {
		case err == nil:
			refused = 0
		// Tolerate a few refusals, because a running daemon also refuses connections while its accept queue
		// is briefly full.
		case refuses(err) && refused < 2:
			refused++
		default:
			return false
		}
	}
	return true
}

func dial(path string) error {
	conn, err := net.DialTimeout("unix", path, probeTime)
	if err != nil {
		return err
	}
	return conn.Close()
}

// refuses reports whether a dial error indicates a socket that the holder process (Hold) keeps open while no
// daemon is running.
func refuses(err error) bool { return errors.Is(err, syscall.EAGAIN) }

func openToGroup(path string) error {
	if g, err := user.LookupGroup(socketGroup); err == nil && os.Geteuid() == 0 {
		gid, err := strconv.Atoi(g.Gid)
		if err != nil {
			return fmt.Errorf("group %s: %w", socketGroup, err)
		}
		if err := os.Chown(path, 0, gid); err != nil {
			return err
		}
	}
	return os.Chmod(path, socketMode)
}
