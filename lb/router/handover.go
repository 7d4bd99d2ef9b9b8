package router

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A router process hands its listening sockets over to its replacement, which may belong to another release.
// This protocol must therefore never change. On each connection to handover.sock:
//
//	1. The old process sends one message: the names of its listening sockets, separated by spaces,
//	and a line feed. The sockets are attached (SCM_RIGHTS) in the same order. An in-memory file
//	named "certificates" is attached too. Without these cached certificates, the new process
//	could not serve HTTPS while no manager is reachable. Other names are ignored.
//	2. The new process sends "take\n" as soon as it accepts clients.
//	3. The old process closes its copies and replies "done\n". It forwards requests that still arrive
//	on open connections to requests.sock (see passon.go), finishes running requests, and exits.
//
// If the connection closes before step 2, the old process continues as before. A daemon that no longer needs
// a router acts as the new process, and then closes the sockets.

const (
	handoverTake = "take\n"
	handoverDone = "done\n"
	// handoverCerts is the name of the file with the certificates; see certificates.pack.
	handoverCerts = "certificates"
	// handoverTime is the timeout for each step of the handover.
	handoverTime = 10 * time.Second
)

// handoverState is what a new router process receives from the previous process.
type handoverState struct {
	listeners map[string]net.Listener
	certs     []byte
}

// giveTo is the old process's side of one handover. give returns the listening sockets, and certs returns the
// certificates. taken is called when the new process has received them.
func giveTo(c *net.UnixConn, give func() map[string]*net.TCPListener, certs func() []byte, taken func()) error {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(handoverTime)) // This fails only on a closed connection.
	var (
		names []string
		fds   []int
	)
	for name, l := range give() {
		fd, err := duplicate(l)
		if err != nil {
			continue // The listener was closed in the meantime.
		}
		defer unix.Close(fd)
		names, fds = append(names, name), append(fds, fd)
	}
	if f, err := inMemory(certs()); err == nil {
		defer f.Close()
		names, fds = append(names, handoverCerts), append(fds, int(f.Fd()))
	}
	if _, _, err := c.WriteMsgUnix([]byte(strings.Join(names, " ")+"\n"), unix.UnixRights(fds...), nil); err != nil {
		return fmt.Errorf("send the sockets to the new router process: %w", err)
	}
	_ = c.SetDeadline(time.Time{}) // No deadline: the new process replies when it is ready, or closes the connection if it exits.
	if line, err := bufio.NewReader(c).ReadString('\n'); line != handoverTake {
		return fmt.Errorf("the new router process did not take the sockets: %w", errors.Join(err, fmt.Errorf("it replied %q", line)))
	}
	taken()
	_, err := c.Write([]byte(handoverDone))
	return err
}

// inMemory returns a file with the given data that exists only in memory.
func inMemory(data []byte) (*os.File, error) {
	fd, err := unix.MemfdCreate(handoverCerts, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), handoverCerts)
	if _, err = f.Write(data); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// duplicate copies a listener's file descriptor. File.Fd cannot be used, because it would put the socket into
// blocking mode for every process that shares it.
func duplicate(l *net.TCPListener) (fd int, err error) {
	raw, err := l.SyscallConn()
	if err != nil {
		return 0, err
	}
	controlErr := raw.Control(func(from uintptr) { fd, err = unix.FcntlInt(from, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(controlErr, err)
}

// takeFrom takes over the listening sockets of the running router process. serve receives the sockets by
// name, and returns once it accepts clients. If no router is running, serve is called without sockets.
func takeFrom(ctx context.Context, dir directory, serve func(handoverState) error) error {
	ctx, cancel := context.WithTimeout(ctx, handoverTime)
	defer cancel()
	c, got, err := connectToPrevious(ctx, dir)
	if isNotListening(err) {
		return serve(handoverState{})
	}
	if err != nil {
		return fmt.Errorf("take over the sockets of the previous router process: %w", err)
	}
	defer c.Close()
	if err := serve(got); err != nil {
		return err
	}
	if _, err := c.Write([]byte(handoverTake)); err != nil {
		return fmt.Errorf("tell the previous router process that it was replaced: %w", err)
	}
	if line, err := bufio.NewReader(c).ReadString('\n'); line != handoverDone {
		return fmt.Errorf("the previous router process did not stop accepting clients: %w", errors.Join(err, fmt.Errorf("it replied %q", line)))
	}
	return nil
}

// connectToPrevious connects to the running router process and receives its sockets. It retries if that process has just
// handed the sockets to a third process, which will start listening shortly.
func connectToPrevious(ctx context.Context, dir directory) (*net.UnixConn, handoverState, error) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		c, err := dir.dial(ctx, handoverSocket)
		if err != nil {
			return nil, handoverState{}, err
		}
		end, _ := ctx.Deadline()
		_ = c.SetDeadline(end) // This fails only on a closed connection, and then the next step fails too.
		got, err := receive(c)
		if err == nil {
			return c, got, nil
		}
		_ = c.Close()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, handoverState{}, err
		}
	}
}

// receive reads the first message of the old process.
func receive(c *net.UnixConn) (out handoverState, err error) {
	text, rights := make([]byte, 1024), make([]byte, unix.CmsgSpace(4*16))
	n, m, _, _, err := c.ReadMsgUnix(text, rights)
	if err != nil {
		return out, err
	}
	messages, err := unix.ParseSocketControlMessage(rights[:m])
	if err != nil {
		return out, err
	}
	var files []*os.File
	for _, msg := range messages {
		fds, err := unix.ParseUnixRights(&msg)
		if err != nil {
			return out, err
		}
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), "handed over"))
		}
	}
	defer func() {
		for _, f := range files {
			_ = f.Close() // The listeners have their own copies of the descriptors.
		}
	}()
	out.listeners = map[string]net.Listener{}
	for i, name := range strings.Fields(string(text[:n])) {
		switch {
		case i >= len(files):
		case name == handoverCerts:
			out.certs, err = io.ReadAll(files[i])
		case slices.Contains(portNames[:], name):
			out.listeners[name], err = net.FileListener(files[i])
		}
		if err != nil {
			return out, err
		}
	}
	return out, nil
}
