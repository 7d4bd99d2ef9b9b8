package world

import (
	"net"
	"sync"
)

// socket is a Unix listener whose connections can be closed all at once, as when a process is killed.
type socket struct {
	net.Listener

	mu    sync.Mutex
	conns []net.Conn
}

func listen(path string) (*socket, error) {
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	return &socket{Listener: l}, nil
}

// Accept implements net.Listener.
func (s *socket) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = append(s.conns, conn)
	return conn, nil
}

// cut closes the listener and all its connections. Any of them may be closed already.
func (s *socket) cut() {
	_ = s.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.conns {
		_ = conn.Close()
	}
	s.conns = nil
}

// pausingListener is the engine's end of a daemon's connections. They carry no data while the daemon is paused.
type pausingListener struct {
	net.Listener
	process *process
}

// Accept implements net.Listener.
func (l pausingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return pausingConn{conn, l.process}, nil
}

type pausingConn struct {
	net.Conn
	process *process
}

func (c pausingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.process.wait() {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c pausingConn) Write(p []byte) (int, error) {
	if !c.process.wait() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func (c pausingConn) CloseWrite() error { return c.Conn.(*net.UnixConn).CloseWrite() }
