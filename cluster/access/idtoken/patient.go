package idtoken

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

const (
	// responseCacheTime is how long an OIDC provider's response, or its failure to respond, is cached.
	responseCacheTime = 10 * time.Second
	// maxAnswer limits the size of an OIDC provider's response. It is much larger than any real key set.
	maxAnswer = 1 << 20
)

// cachingTransport is an HTTP transport that caches each response for a short time. Anyone can send tokens with
// unknown key IDs, and that must not make a manager flood the OIDC provider with requests.
type cachingTransport struct {
	next http.RoundTripper
	now  func() time.Time

	mu   sync.Mutex
	last map[string]answer // the last response for each URL
}

type answer struct {
	at     time.Time
	status int
	header http.Header
	body   []byte
	err    error
}

func newCachingTransport(next http.RoundTripper, now func() time.Time) *cachingTransport {
	return &cachingTransport{next: next, now: now, last: map[string]answer{}}
}

// RoundTrip implements http.RoundTripper.
func (p *cachingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	url := r.URL.String()
	p.mu.Lock()
	a, ok := p.last[url]
	p.mu.Unlock()
	if !ok || p.now().Sub(a.at) >= responseCacheTime {
		a = p.ask(r)
		p.mu.Lock()
		p.last[url] = a
		p.mu.Unlock()
	}
	if a.err != nil {
		return nil, a.err
	}
	return &http.Response{
		Status: fmt.Sprintf("%d %s", a.status, http.StatusText(a.status)), StatusCode: a.status, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: a.header.Clone(), Body: io.NopCloser(bytes.NewReader(a.body)), ContentLength: int64(len(a.body)), Request: r,
	}, nil
}

func (p *cachingTransport) ask(r *http.Request) answer {
	a := answer{at: p.now()}
	response, err := p.next.RoundTrip(r)
	if err != nil {
		a.err = fmt.Errorf("%w: %w", ErrProviderUnavailable, err)
		return a
	}
	defer response.Body.Close()
	a.status, a.header = response.StatusCode, response.Header
	a.body, err = io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	switch {
	case err != nil:
		a.err = fmt.Errorf("%w: %w", ErrProviderUnavailable, err)
	case a.status != http.StatusOK || !json.Valid(a.body): // The response may be, for example, an error page from a proxy.
		a.err = fmt.Errorf("%w as expected: got %s from %s", ErrProviderUnavailable, response.Status, r.URL)
	}
	return a
}
