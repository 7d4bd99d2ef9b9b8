package builder

import (
	"crypto/rand"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"
)

// RelayServer is the local HTTP server from which a node's engine fetches the ADD downloads of all builds.
// The zero value is ready to use.
//
// The server keeps its port open after the first download. Its URLs become part of the image history and of
// the engine's build cache, so a different port would produce a different image ID for the same files.
type RelayServer struct {
	serving sync.WaitGroup

	mu      sync.Mutex
	server  *http.Server
	address string
	relays  map[*Relay]bool
}

// register starts serving a relay's URLs, and returns the server's address.
func (s *RelayServer) register(r *Relay) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server == nil {
		l, err := net.Listen("tcp4", netip.AddrPortFrom(randomLoopback(), 0).String())
		if err != nil {
			return "", err
		}
		server := &http.Server{Handler: http.HandlerFunc(s.serve), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute}
		s.server = server
		s.address = l.Addr().String()
		s.relays = map[*Relay]bool{}
		s.serving.Go(func() { _ = server.Serve(l) }) // if the server stops, the builds that need it report the failure
	}
	s.relays[r] = true
	return s.address, nil
}

// randomLoopback returns a random loopback IP address that no API caller can predict. A service that
// published the relay server's port on that address would receive the engine's requests and could redirect
// them.
func randomLoopback() netip.Addr {
	var b [3]byte
	rand.Read(b[:])
	return netip.AddrFrom4([4]byte{127, 1 + b[0]%254, b[1], b[2]})
}

func (s *RelayServer) unregister(r *Relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.relays, r)
}

func (s *RelayServer) serve(w http.ResponseWriter, from *http.Request) {
	r := s.find(from.URL.RawQuery)
	if r == nil || from.Method != http.MethodGet && from.Method != http.MethodHead {
		http.NotFound(w, from)
		return
	}
	r.serve(w, from)
}

func (s *RelayServer) find(key string) *Relay {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.relays {
		if r.urlOf(key) != nil {
			return r
		}
	}
	return nil
}

// Close closes the relay server's port and aborts all downloads.
func (s *RelayServer) Close() {
	s.mu.Lock()
	server := s.server
	s.server = nil
	s.mu.Unlock()
	if server != nil {
		_ = server.Close()
	}
	s.serving.Wait()
}
