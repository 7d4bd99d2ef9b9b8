package router

import (
	"io"
	"net"
	"sync"
	"time"
)

// A task may answer an upload before it has read it, for example with status 413, and then close the connection. Both
// connections are then reset while a body is still being sent, which must not cost the answer.

const (
	// answerTime limits how long a failed write to a task waits for the task's answer to be read.
	answerTime = 5 * time.Second
	// discardTime limits how long the rest of a client's upload is read and discarded after the answer.
	discardTime = 10 * time.Second
)

// uploadConn is a connection to a task that reports a failed write only after reading has ended. http.Transport would
// otherwise return that error, although the task's answer has already arrived.
type uploadConn struct {
	net.Conn
	readEnded chan struct{}
	endRead   func()
}

func newUploadConn(c net.Conn) *uploadConn {
	ended := make(chan struct{})
	return &uploadConn{Conn: c, readEnded: ended, endRead: sync.OnceFunc(func() { close(ended) })}
}

// Read implements net.Conn.
func (c *uploadConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.endRead()
	}
	return n, err
}

// Write implements net.Conn.
func (c *uploadConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if refusedByPeer(err) {
		select {
		case <-c.readEnded:
		case <-time.After(answerTime):
		}
	}
	return n, err
}

// Close implements net.Conn.
func (c *uploadConn) Close() error {
	c.endRead()
	return c.Conn.Close()
}

// CloseWrite lets an upgraded connection end one direction.
func (c *uploadConn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }

// discardUpload reads from a client until it closes the connection. Closing it earlier would make the kernel send a reset,
// and many clients then drop an answer that they have not read yet.
func (c *conn) discardUpload() {
	if c.CloseWrite() == nil && c.SetReadDeadline(time.Now().Add(discardTime)) == nil {
		_, _ = io.Copy(io.Discard, c.TCPConn) // Any error ends the wait.
	}
}
