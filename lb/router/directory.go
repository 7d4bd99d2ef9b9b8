package router

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// These are the sockets in Config.Dir. The router's control socket is named after the daemon's build: see
// Router.control.
const (
	daemonSocket  = "daemon.sock"  // The daemon serves the router's requests here.
	consoleSocket = "console.sock" // The daemon serves the web console here: see console.go.
	// A router process passes its listening sockets to its replacement over this socket; see handover.go.
	handoverSocket = "handover.sock"
	// A replaced router process forwards client requests to its replacement over this socket; see passon.go.
	requestsSocket = "requests.sock"
)

// directory is the directory that contains the router's sockets. A Unix socket address is limited to 108
// bytes, so the sockets are opened through the directory's file descriptor instead of its path.
type directory struct{ file *os.File }

func openDirectory(path string) (directory, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return directory{}, fmt.Errorf("create the router's directory: %w", err)
	}
	if err := os.Chmod(path, 0o700); err != nil { // Anyone who can reach the sockets controls the router.
		return directory{}, fmt.Errorf("restrict the permissions of the router's directory: %w", err)
	}
	f, err := os.OpenFile(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return directory{}, fmt.Errorf("open the router's directory: %w", err)
	}
	return directory{f}, nil
}

func (d directory) path(name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", d.file.Fd(), name)
}

func (d directory) close() { _ = d.file.Close() }

// listen replaces a socket atomically, so that clients always reach either the old or the new listener.
func (d directory) listen(name string) (*net.UnixListener, error) {
	fresh := d.path(fmt.Sprintf("%s.%d", name, os.Getpid()))
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fresh, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", name, err)
	}
	l.SetUnlinkOnClose(false) // When the listener closes, the socket file may already belong to another process.
	if err := errors.Join(os.Chmod(fresh, 0o600), os.Rename(fresh, d.path(name))); err != nil {
		return nil, errors.Join(fmt.Errorf("listen on %s: %w", name, err), l.Close())
	}
	return l, nil
}

func (d directory) dial(ctx context.Context, name string) (*net.UnixConn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "unix", d.path(name))
	if err != nil {
		return nil, err
	}
	return c.(*net.UnixConn), nil
}

// isNotListening reports whether a dial error means that no process is listening on the socket.
func isNotListening(err error) bool {
	return errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist)
}
