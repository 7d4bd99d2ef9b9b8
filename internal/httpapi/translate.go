package httpapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/docker/docker/api/types/filters"
)

// translation is a request that is being translated from the client's API version to the Docker engine's API version.
type translation struct {
	*request
	engine *engine
	facts  engineFacts
	to     version
	since  version // the API version that introduced the change that is currently being translated
	// serve is set if shoal must handle the request itself because the Docker engine cannot.
	serve func(http.ResponseWriter) error
}

// rule rewrites a request so that it keeps its meaning in another Docker API version, or rejects the request
// if that is impossible.
type rule func(*translation) error

// translate converts a request to the Docker engine's API version. path is the request's URL path without the
// version prefix.
func (e *engine) translate(r *request, facts engineFacts, path string) (*translation, error) {
	own := *r
	t := &translation{request: &own, engine: e, facts: facts, to: facts.closestVersion(r.version)}
	own.Request = r.Clone(r.Context())
	for _, c := range changes {
		var apply rule
		switch asked, known := !r.version.less(c.since), !t.to.less(c.since); {
		case asked && !known:
			apply = c.toOlder
		case known && !asked:
			apply = c.toNewer
		}
		if apply == nil || c.method != r.Method || !matchPath(c.pattern, path) {
			continue
		}
		t.since = c.since
		if err := apply(t); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// matchPath matches a URL path against a pattern as the Docker engine does: an image name counts as a single
// path variable, even if it contains slashes.
func matchPath(pattern, path string) bool {
	before, after, variable := strings.Cut(pattern, "*")
	if !variable {
		return pattern == path
	}
	return len(path) > len(before)+len(after) && strings.HasPrefix(path, before) && strings.HasSuffix(path, after)
}

// refuse returns the error for an option that the local Docker engine is too old to support. It matches the
// error that the Docker CLI shows when it talks to such an engine directly.
func (t *translation) refuse(option string) error {
	return invalid("%q requires API version %s, but the Docker daemon API version is %s (engine %s of this node): "+
		"omit the option, or upgrade the engine",
		option, t.since, t.to, t.facts.release)
}

func (t *translation) setQuery(q url.Values) { t.URL.RawQuery = q.Encode() }

func refuseQuery(name, option string) rule {
	return func(t *translation) error {
		if t.URL.Query().Get(name) != "" {
			return t.refuse(option)
		}
		return nil
	}
}

// refuseSeveral returns a rule that rejects a request in which a query parameter is given more than once.
func refuseSeveral(name, option string) rule {
	return func(t *translation) error {
		if len(t.URL.Query()[name]) > 1 {
			return t.refuse("several " + option)
		}
		return nil
	}
}

func dropQuery(name string) rule {
	return func(t *translation) error {
		if q := t.URL.Query(); q.Has(name) {
			q.Del(name)
			t.setQuery(q)
		}
		return nil
	}
}

// onBody returns a rule that operates on a request's JSON body. The change function reports whether it
// modified the body. Invalid JSON is passed on unchanged for the Docker engine to reject.
func onBody[T any](change func(*translation, *T) (bool, error)) rule {
	return func(t *translation) error {
		raw, err := io.ReadAll(http.MaxBytesReader(nil, t.Body, maxBody))
		if err != nil {
			return badJSON(err)
		}
		var body T
		if json.Unmarshal(raw, &body) == nil {
			changed, err := change(t, &body)
			if err != nil {
				return err
			}
			if changed {
				if raw, err = marshalOver(raw, &body); err != nil {
					return err
				}
			}
		}
		t.Body, t.ContentLength = io.NopCloser(bytes.NewReader(raw)), int64(len(raw))
		return nil
	}
}

func attachAll(t *translation) error {
	q := t.URL.Query()
	for _, stream := range []string{"stdin", "stdout", "stderr"} {
		q.Set(stream, "1")
	}
	t.setQuery(q)
	return nil
}

func filterImages(t *translation) error {
	q := t.URL.Query()
	f, err := t.filters()
	if err != nil || q.Get("filter") == "" {
		return err
	}
	f.Add("reference", q.Get("filter"))
	q.Del("filter")
	return t.setFilters(q, f)
}

func (t *translation) setFilters(q url.Values, f filters.Args) error {
	text, err := filters.ToJSON(f)
	if err != nil {
		return invalid("invalid filter: %v", err)
	}
	q.Set("filters", text)
	t.setQuery(q)
	return nil
}

// pruneCache translates a build cache prune request for an older Docker engine, so that the engine keeps as
// much of the cache as the client requested.
func pruneCache(t *translation) error {
	q := t.URL.Query()
	for _, bound := range []string{"max-used-space", "min-free-space"} {
		if v := q.Get(bound); v != "" && v != "0" {
			return t.refuse("--" + bound)
		}
	}
	if v := q.Get("reserved-space"); v != "" && v != "0" {
		q.Set("keep-storage", v)
	}
	q.Del("reserved-space")
	t.setQuery(q)
	return nil
}
