package outside

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Webhooks is a server that accepts and records every request, such as those of alert receivers and heartbeats.
type Webhooks struct {
	server

	mu       sync.Mutex
	received map[string][]Webhook // The key is the name in the URL.
}

// Webhook is a request that the server has accepted.
type Webhook struct {
	At     time.Time
	Header http.Header
	Body   []byte
}

// Alerts returns the message of a receiver of the type webhook.
func (w Webhook) Alerts() (message api.AlertMessage, err error) {
	err = json.Unmarshal(w.Body, &message)
	return message, err
}

// NewWebhooks starts a receiver of webhooks at an address such as 127.0.0.1:0.
func NewWebhooks(address string) (*Webhooks, error) {
	s := &Webhooks{received: map[string][]Webhook{}}
	if err := s.start(address, http.HandlerFunc(s.serve)); err != nil {
		return nil, err
	}
	return s, nil
}

// URL returns the URL whose requests are recorded under a name.
func (s *Webhooks) URL(name string) string { return "http://" + s.host + "/" + name }

// Received returns the requests for a name, the oldest first.
func (s *Webhooks) Received(name string) []Webhook {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.received[name])
}

func (s *Webhooks) serve(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	name := strings.TrimPrefix(r.URL.Path, "/")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received[name] = append(s.received[name], Webhook{At: time.Now(), Header: r.Header.Clone(), Body: body})
}
