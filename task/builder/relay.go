package builder

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"shoal/internal/api"
	"shoal/internal/outbound"
)

// Relay downloads the URLs of a build's ADD instructions for the engine, which would follow redirects to any address.
type Relay struct {
	server    *RelayServer
	request   *api.BuildRequest
	transport *outbound.Transport

	mu      sync.Mutex
	urls    map[string]*url.URL // by their hashes, so that other programs on the node cannot guess them
	failure error
}

// NewRelay returns a build's Relay, which enforces a limit.
func (s *RelayServer) NewRelay(r *api.BuildRequest, limit *api.OutboundLimit) *Relay {
	base := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 30 * time.Second, ForceAttemptHTTP2: true, DisableCompression: true}
	return &Relay{server: s, request: r, transport: outbound.NewTransport(limit, base), urls: map[string]*url.URL{}}
}

// Add returns the URL at which the relay serves another one. It has the same path, from which the engine takes the
// name of the file.
func (r *Relay) Add(address string) (string, error) {
	u, err := url.Parse(address)
	if err != nil {
		return "", err
	}
	host, err := r.server.register(r)
	if err != nil {
		return "", fmt.Errorf("open a port for downloads: %w", err)
	}
	sum := sha256.Sum256([]byte(r.request.Stack + " " + r.request.Service + " " + address))
	key := hex.EncodeToString(sum[:16])
	r.mu.Lock()
	defer r.mu.Unlock()
	r.urls[key] = u
	return (&url.URL{Scheme: "http", Host: host, Path: u.Path, RawQuery: key}).String(), nil
}

func (r *Relay) urlOf(key string) *url.URL {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.urls[key]
}

// Close stops serving the URLs. It returns why the first download failed, which the engine's own error does not say.
func (r *Relay) Close() (failure error) {
	r.server.unregister(r)
	r.transport.CloseIdleConnections()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure
}

func (r *Relay) serve(w http.ResponseWriter, from *http.Request) {
	u := r.urlOf(from.URL.RawQuery)
	answer, err := r.download(from, u)
	if err != nil {
		r.fail(from, u, err)
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusBadRequest {
		r.fail(from, u, fmt.Errorf("the server answered %s", answer.Status))
	}
	// Location is not among these, so the engine has no redirect to follow.
	copyHeaders(w.Header(), answer.Header, "Content-Disposition", "Content-Encoding", "Content-Length", "Content-Type", "Etag", "Last-Modified")
	w.WriteHeader(answer.StatusCode)
	if _, err := io.Copy(w, answer.Body); err != nil {
		r.fail(from, u, err)
		panic(http.ErrAbortHandler) // the engine must not take a part for the whole file
	}
}

func (r *Relay) download(from *http.Request, u *url.URL) (*http.Response, error) {
	request, err := http.NewRequestWithContext(from.Context(), from.Method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	copyHeaders(request.Header, from.Header, "Accept", "Accept-Encoding", "If-None-Match", "User-Agent")
	// BuildKit gives these secrets a meaning by the host of the URL, which it no longer sees.
	if header, ok := r.request.Secrets["HTTP_AUTH_HEADER_"+u.Hostname()]; ok {
		request.Header.Set("Authorization", string(header.Reveal()))
	} else if token, ok := r.request.Secrets["HTTP_AUTH_TOKEN_"+u.Hostname()]; ok {
		request.Header.Set("Authorization", "Bearer "+string(token.Reveal()))
	}
	answer, err := (&http.Client{Transport: r.transport}).Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	return answer, err
}

// fail records an error, unless the engine has canceled the request or gets over it: after HEAD, it tries GET.
func (r *Relay) fail(from *http.Request, u *url.URL, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == nil && from.Method == http.MethodGet && from.Context().Err() == nil {
		r.failure = fmt.Errorf("ADD %s: %w", u.Redacted(), err)
	}
}

func copyHeaders(to, from http.Header, names ...string) {
	for _, name := range names {
		if values, ok := from[name]; ok {
			to[name] = values
		}
	}
}
