package httpapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"time"

	"github.com/docker/docker/api/types"
)

// exchange holds the information that the proxy needs to forward one request to the Docker engine.
type exchange struct {
	target *url.URL // the path and query to send to the Docker engine
	asked  version  // the client's API version
	spoken version  // the API version that is used with the Docker engine
	edit   func(ctx context.Context, answer []byte) []byte
}

type exchangeKey struct{}

func exchangeOf(r *http.Request) exchange {
	x, _ := r.Context().Value(exchangeKey{}).(exchange)
	return x
}

func rewrite(pr *httputil.ProxyRequest) {
	target := exchangeOf(pr.In).target
	pr.Out.URL.Scheme, pr.Out.URL.Host, pr.Out.Host = "http", engineHost, engineHost
	pr.Out.URL.Path, pr.Out.URL.RawPath = target.Path, target.RawPath
	pr.Out.URL.RawQuery = pr.In.URL.RawQuery // Pass the query exactly as the client sent it.
}

// pass forwards a request to the Docker engine, translated to an API version that the engine supports. It
// supports bodies of any size, hijacked connections (attach, exec, session) and endless streaming responses.
func (e *engine) pass(w http.ResponseWriter, r *request) error {
	rule := r.engineRule()
	if r.own != nil {
		if err := rule(r.own); err != nil {
			return err
		}
	}
	w, err := r.stream(w, rule)
	if err != nil {
		return err
	}
	facts, err := e.currentFacts(r.Context())
	if err != nil {
		return err
	}
	_, path, _ := splitVersion(r.URL.Path)
	t, err := e.translate(r, facts, path)
	if err != nil {
		return err
	}
	if err := t.hideSecretVariables(path); err != nil {
		return err
	}
	t.hideExecArguments(path)
	if err := t.hideValues(path); err != nil {
		return err
	}
	if t.serve != nil {
		return t.serve(w)
	}
	return e.forward(w, t)
}

// forward sends a request that was translated to the Docker engine's API version to that engine.
func (e *engine) forward(w http.ResponseWriter, t *translation) error {
	_, rest, _ := splitVersion(t.URL.EscapedPath())
	u, err := url.Parse("/v" + t.to.String() + rest)
	if err != nil {
		return invalid("invalid path: %v", err)
	}
	x := exchange{target: u, asked: t.version, spoken: t.to, edit: t.edit}
	e.proxy.ServeHTTP(w, t.WithContext(context.WithValue(t.Context(), exchangeKey{}, x)))
	return nil
}

// contentTyped is the first API version in which the Content-Type says whether container output is
// multiplexed. In earlier versions, the Content-Type always indicates a raw stream.
var contentTyped = version{1, 42}

// modifyResponse post-processes a response from the Docker engine. It removes the headers that shoal sets itself, and
// detects a change of the engine's API version.
func (e *engine) modifyResponse(res *http.Response) error {
	if v, ok := parseVersion(res.Header.Get("Api-Version")); ok {
		e.mu.Lock()
		if v != e.facts.api {
			e.until = time.Time{}
		}
		e.mu.Unlock()
	}
	if e.passed != nil {
		e.passed(res)
	}
	for _, h := range []string{"Api-Version", "Ostype", "Docker-Experimental", "Server"} {
		res.Header.Del(h)
	}
	x := exchangeOf(res.Request)
	if x.spoken.less(contentTyped) && !x.asked.less(contentTyped) && res.Header.Get("Content-Type") == types.MediaTypeRawStream {
		res.Header.Del("Content-Type") // Without a Content-Type, clients check whether the container has a TTY.
	}
	if x.edit == nil || res.StatusCode != http.StatusOK {
		return nil
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return err
	}
	_ = res.Body.Close() // The body was already read completely, so an error from Close does not matter.
	body = x.edit(res.Request.Context(), body)
	res.Body, res.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	res.Header.Set("Content-Length", strconv.Itoa(len(body)))
	return nil
}

func (e *engine) fail(w http.ResponseWriter, r *http.Request, err error) {
	if cause := context.Cause(r.Context()); cause != nil && !errors.Is(cause, context.Canceled) {
		err = cause // One of shoal's own timeouts canceled the request.
	} else {
		err = e.unreachable(err)
	}
	writeError(w, err)
}
