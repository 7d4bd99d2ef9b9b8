//go:build linux

package sockets

import (
	"encoding/json"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// set maps paths to listening sockets.
//
// The daemon and the holder process exchange sets. First the holder sends the sockets that it has, and then
// the daemon sends the sockets that it will listen on. The holder may run a different release, so the format
// must not change: one message with a JSON list of the paths, and the sockets attached (SCM_RIGHTS) in the
// same order.
type set map[string]*net.UnixListener

// maxSockets limits how many sockets one message can carry. A daemon has one or two sockets.
const maxSockets = 8

func (s set) send(c *net.UnixConn) error {
	paths, fds := []string{}, []int{}
	for path, l := range s {
		fd, err := descriptor(l)
		if err != nil {
			return err
		}
		paths, fds = append(paths, path), append(fds, fd)
	}
	text, err := json.Marshal(paths)
	if err != nil {
		return err
	}
	_, _, err = c.WriteMsgUnix(text, unix.UnixRights(fds...), nil)
	return err
}

func receive(c *net.UnixConn) (set, error) {
	text, rights := make([]byte, maxSockets*1024), make([]byte, unix.CmsgSpace(4*maxSockets))
	n, m, _, _, err := c.ReadMsgUnix(text, rights)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(rights[:m])
	if err != nil {
		return nil, err
	}
	var files []*os.File
	defer func() {
		for _, f := range files {
			_ = f.Close() // The listeners have their own copies of the file descriptors.
		}
	}()
	for _, msg := range messages {
		fds, err := unix.ParseUnixRights(&msg)
		if err != nil {
			return nil, err
		}
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), "socket"))
		}
	}
	var paths []string
	if err := json.Unmarshal(text[:n], &paths); err != nil {
		return nil, err
	}
	if len(paths) != len(files) {
		return nil, fmt.Errorf("received %d socket paths for %d sockets", len(paths), len(files))
	}
	s := set{}
	for i, path := range paths {
		l, err := net.FileListener(files[i])
		if err != nil {
			s.close()
			return nil, err
		}
		s[path] = l.(*net.UnixListener)
	}
	return s, nil
}

func (s set) close() {
	for _, l := range s {
		_ = l.Close()
	}
}

// descriptor returns a listener's own file descriptor, which is valid until the listener is closed.
// File().Fd() is avoided because it would put the socket into blocking mode for all processes that share it.
func descriptor(l *net.UnixListener) (fd int, err error) {
	raw, err := l.SyscallConn()
	if err != nil {
		return 0, err
	}
	err = raw.Control(func(p uintptr) { fd = int(p) })
	return fd, err
}
