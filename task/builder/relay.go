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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
)

// Relay downloads the URLs of a build's ADD instructions on behalf of the engine. The engine must not
// download them itself, because it would follow redirects to any address.
type Relay struct {
	server    *RelayServer
	request   *api.BuildRequest
	transport *outbound.Transport

	mu      sync.Mutex
	urls    map[string]*url.URL // keyed by a hash, so that other programs on the node cannot guess the relay's URLs
	failure error
}

// NewRelay returns the download relay for a build. The relay connects only to addresses that limit allows.
func (s *RelayServer) NewRelay(r *api.BuildRequest, limit *api.OutboundLimit) *Relay {
	base := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 30 * time.Second, ForceAttemptHTTP2: true, DisableCompression: true}
	return &Relay{server: s, request: r, transport: outbound.NewTransport(limit, base), urls: map[string]*url.URL{}}
}

// Add registers a URL with the relay and returns the local URL from which the engine can download the
// content. The local URL has the same path, because the engine derives the file name from the path.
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

// Close stops serving the relay's URLs. It returns the error of the first failed download, because the
// engine's own error does not include the cause.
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
	// The Location header is not copied, so the engine never gets a redirect to follow.
	copyHeaders(w.Header(), answer.Header, "Content-Disposition", "Content-Encoding", "Content-Length", "Content-Type", "Etag", "Last-Modified")
	w.WriteHeader(answer.StatusCode)
	if _, err := io.Copy(w, answer.Body); err != nil {
		r.fail(from, u, err)
		panic(http.ErrAbortHandler) // abort the connection, so that the engine does not mistake a partial download for the whole file
	}
}

func (r *Relay) download(from *http.Request, u *url.URL) (*http.Response, error) {
	request, err := http.NewRequestWithContext(from.Context(), from.Method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	copyHeaders(request.Header, from.Header, "Accept", "Accept-Encoding", "If-None-Match", "User-Agent")
	// BuildKit selects these authentication secrets by the host in the URL. BuildKit now sees only the
	// relay's host, so the relay must apply the secrets itself.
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

// fail records the first download error of a build. It ignores requests that the engine has canceled, and
// failed HEAD requests, which the engine retries with GET.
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
