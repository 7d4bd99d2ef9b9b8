// Package outside has the servers that a simulated cluster uses but does not run: an image registry, a git server,
// an S3 server and a receiver of webhooks. They are real HTTP servers that keep their data in memory. They start no
// child processes, because virtual time stands still while a process waits for another.
package outside

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// IP is the address for these servers in a simulation, which must add it to the loopback interface of its network
// namespace. Limited roles may not connect to a loopback address. Among all other addresses, shoal's registry clients
// use plain HTTP only for private ones (RFC 1918).
const IP = "192.168.255.1"

// server is the listener and the faults that all servers have in common.
type server struct {
	host   string
	http   *http.Server
	isDown atomic.Bool
	delay  atomic.Int64 // The unit is that of time.Duration.
}

func (s *server) start(address string, handler http.Handler) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("start a server outside the cluster: %w", err)
	}
	s.host = listener.Addr().String()
	s.http = &http.Server{Handler: s.withFaults(handler), ErrorLog: log.New(io.Discard, "", 0)}
	go func() { _ = s.http.Serve(listener) }() // Serve returns when Close is called.
	return nil
}

func (s *server) withFaults(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if delay := time.Duration(s.delay.Load()); delay > 0 {
			select {
			case <-time.After(delay):
			case <-r.Context().Done():
				return
			}
		}
		if s.isDown.Load() {
			http.Error(w, "the server is down", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Host returns the server's IP address and port.
func (s *server) Host() string { return s.host }

// SetDown makes the server answer every request with status 503, or work again. The server keeps its data.
func (s *server) SetDown(isDown bool) { s.isDown.Store(isDown) }

// SetDelay makes the server wait before it handles each request.
func (s *server) SetDelay(delay time.Duration) { s.delay.Store(int64(delay)) }

// Close stops the server and closes its connections.
func (s *server) Close() error { return s.http.Close() }
