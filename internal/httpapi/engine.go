package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs/pkg/errhttp"
	"github.com/docker/docker/api/types"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/breaker"
)

const (
	// factsAge is how long Docker Engine's version is cached. After the engine is upgraded, requests may use
	// the wrong API version for this long. The engine rejects such requests with an error that clients
	// understand.
	factsAge = 5 * time.Second
	// retryAge is the delay before an unresponsive Docker Engine is queried again.
	retryAge   = time.Second
	factsTime  = 3 * time.Second
	engineTime = 15 * time.Second // timeout for all other requests to the engine; it is long because /info counts all containers
	maxAnswer  = 16 << 20
)

// engine is the local Docker engine.
type engine struct {
	host      string
	log       *zap.Logger
	transport http.RoundTripper
	proxy     *httputil.ReverseProxy
	networks  networkIDs
	// published returns the ports on this node that the routing mesh forwards to the container with the given
	// IP address. See Config.Published.
	published func(netip.Addr) []api.Port
	passed    func(answer *http.Response) // called with each engine response that is passed to a client; may be nil

	mu    sync.Mutex
	facts engineFacts
	err   error
	until time.Time // until is the time at which the cached Docker Engine information (facts) and the cached error (err) expire.
}

// engineFacts holds the version information about a Docker Engine that shoal needs in order to send requests
// to that engine.
type engineFacts struct {
	api, min version
	builder  string // the Builder-Version header of the engine's ping response
	release  string // Docker's version, for messages
}

// closestVersion returns the API version closest to v that Docker Engine supports.
func (f engineFacts) closestVersion(v version) version {
	if f.api.less(v) {
		v = f.api
	}
	if v.less(f.min) {
		v = f.min
	}
	return v
}

func newEngine(host string, hung *breaker.Breaker, log *zap.Logger) (*engine, error) {
	scheme, addr, ok := strings.Cut(host, "://")
	if !ok || scheme != "unix" && scheme != "tcp" || addr == "" {
		return nil, fmt.Errorf("address of the Docker engine %q: must be unix://path or tcp://host:port", host)
	}
	e := &engine{host: host, log: log}
	e.transport = hung.Wrap(&http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, scheme, addr)
		},
		DisableCompression: true, // forwarded bodies stay unchanged
		IdleConnTimeout:    time.Minute,
	})
	e.proxy = &httputil.ReverseProxy{
		Transport: e.transport,
		Rewrite:   rewrite,
		// Flush immediately, because Docker clients wait for the response header of /wait before they start
		// the container.
		FlushInterval:  -1,
		ModifyResponse: e.modifyResponse,
		ErrorHandler:   e.fail,
		ErrorLog:       zap.NewStdLog(log.Named("proxy")),
	}
	return e, nil
}

// engineHost is the Host header of requests to the engine; Go requires one.
const engineHost = "docker"

func (e *engine) unreachable(err error) error {
	return unavailable("cannot reach the Docker engine at %s: %v", e.host, err)
}

// currentFacts returns the cached version information about Docker Engine, and queries the engine again if
// the cache has expired.
func (e *engine) currentFacts(ctx context.Context) (engineFacts, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Now().Before(e.until) {
		return e.facts, e.err
	}
	// Do not let the client's context cancel this request, because other requests wait for the same response.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), factsTime)
	defer cancel()
	facts, err := e.ask(ctx)
	if err != nil {
		e.err, e.until = e.unreachable(err), time.Now().Add(retryAge)
		return e.facts, e.err
	}
	e.facts, e.err, e.until = facts, nil, time.Now().Add(factsAge)
	return e.facts, nil
}

func (e *engine) ask(ctx context.Context) (engineFacts, error) {
	res, err := e.get(ctx, "/_ping")
	if err != nil {
		return engineFacts{}, err
	}
	defer res.Body.Close()
	facts := engineFacts{builder: res.Header.Get("Builder-Version")}
	facts.release, _, _ = strings.Cut(strings.TrimPrefix(res.Header.Get("Server"), "Docker/"), " ")
	v, ok := parseVersion(res.Header.Get("Api-Version"))
	if !ok {
		return engineFacts{}, errors.New("the engine did not report its API version")
	}
	facts.api, facts.min = v, e.facts.min
	if v == e.facts.api {
		return facts, nil
	}
	var about types.Version
	if err := e.getJSON(ctx, "/version", &about); err != nil {
		return engineFacts{}, err
	}
	facts.min, _ = parseVersion(about.MinAPIVersion) // engines without a minimum support all versions
	return facts, nil
}

// path prefixes a URL path with the API version of a client's request, or with the closest API version that
// Docker Engine supports.
func (e *engine) path(r *request, path string) string {
	facts, err := e.currentFacts(r.Context())
	if err != nil {
		return path // The request to the engine will fail too, and report the error.
	}
	return "/v" + facts.closestVersion(r.version).String() + path
}

// send makes a request to the engine and ignores the body of a successful answer.
func (e *engine) send(ctx context.Context, method, path string, body any) error {
	ctx, cancel := context.WithTimeout(ctx, engineTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+engineHost+path, http.NoBody)
	if err != nil {
		return err
	}
	if body != nil {
		text := raw(body)
		req.Body, req.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
		req.Header.Set("Content-Type", "application/json")
	}
	res, err := e.transport.RoundTrip(req)
	if err != nil {
		return e.unreachable(err)
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusBadRequest {
		return refusal(res)
	}
	return nil
}

func (e *engine) get(ctx context.Context, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+engineHost+path, nil)
	if err != nil {
		return nil, err
	}
	return e.transport.RoundTrip(req)
}

// getJSON requests an object from the engine.
func (e *engine) getJSON(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, engineTime)
	defer cancel()
	res, err := e.get(ctx, path)
	if err != nil {
		return e.unreachable(err)
	}
	defer res.Body.Close()
	body := io.LimitReader(res.Body, maxAnswer)
	if res.StatusCode != http.StatusOK {
		return refusal(res)
	}
	if err := json.NewDecoder(body).Decode(into); err != nil {
		return fmt.Errorf("read the Docker engine's answer to %s: %w", path, err)
	}
	return nil
}

// refusal converts an error response from Docker Engine to a Go error of the same kind.
func refusal(res *http.Response) error {
	var msg struct{ Message string }
	if err := json.NewDecoder(io.LimitReader(res.Body, maxAnswer)).Decode(&msg); err != nil || msg.Message == "" {
		msg.Message = "the Docker engine answered " + res.Status
	}
	return &engineRefusal{msg.Message, errhttp.ToNative(res.StatusCode)}
}

type engineRefusal struct {
	text string
	kind error
}

func (e *engineRefusal) Error() string { return e.text }
func (e *engineRefusal) Unwrap() error { return e.kind }
