package engine

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/versions"
)

func (e *Engine) routes() *http.ServeMux {
	mux := http.NewServeMux()
	for pattern, serve := range map[string]func(*call) (any, error){
		"/":                 e.unknownRoute,
		"GET /version":      e.version,
		"GET /info":         e.info,
		"GET /plugins":      func(*call) (any, error) { return []any{}, nil },
		"GET /system/df":    e.diskUsage,
		"GET /events":       e.streamEvents,
		"GET /volumes":      e.listVolumes,
		"GET /networks":     e.listNetworks,
		"GET /networks/{$}": e.listNetworks,

		"POST /containers/create":       e.createContainer,
		"POST /containers/prune":        e.pruneContainers,
		"GET /containers/json":          e.listContainers,
		"GET /containers/{id}/json":     e.onContainer(e.inspectContainer),
		"POST /containers/{id}/start":   e.onContainer(e.startContainer),
		"POST /containers/{id}/stop":    e.onContainer(e.stopContainer),
		"POST /containers/{id}/restart": e.onContainer(e.restartContainer),
		"POST /containers/{id}/kill":    e.onContainer(e.killContainer),
		"POST /containers/{id}/pause":   e.onContainer(e.pauseContainer),
		"POST /containers/{id}/unpause": e.onContainer(e.unpauseContainer),
		"POST /containers/{id}/wait":    e.onContainer(e.waitForContainer),
		"POST /containers/{id}/update":  e.onContainer(e.updateContainer),
		"POST /containers/{id}/rename":  e.onContainer(e.renameContainer),
		"POST /containers/{id}/resize":  e.onContainer(e.resizeContainer),
		"POST /containers/{id}/attach":  e.onContainer(e.attachContainer),
		"POST /containers/{id}/exec":    e.onContainer(e.createExec),
		"GET /containers/{id}/logs":     e.onContainer(e.containerLogs),
		"GET /containers/{id}/archive":  e.onContainer(e.readArchive),
		"DELETE /containers/{id}":       e.onContainer(e.removeContainer),

		"POST /exec/{id}/start":  e.startExec,
		"POST /exec/{id}/resize": e.resizeExec,
		"GET /exec/{id}/json":    e.inspectExec,

		"POST /volumes/create":   e.createVolume,
		"POST /volumes/prune":    e.pruneVolumes,
		"GET /volumes/{name}":    e.inspectVolume,
		"DELETE /volumes/{name}": e.removeVolume,

		"POST /networks/create":          e.createNetwork,
		"POST /networks/prune":           e.pruneNetworks,
		"GET /networks/{id}":             e.inspectNetwork,
		"DELETE /networks/{id}":          e.removeNetwork,
		"POST /networks/{id}/connect":    e.connectNetwork,
		"POST /networks/{id}/disconnect": e.disconnectNetwork,
	} {
		mux.Handle(pattern, e.handle(serve))
	}
	mux.HandleFunc("GET /_ping", servePing)
	e.images.routes(mux)
	return mux
}

func (e *Engine) unknownRoute(r *call) (any, error) {
	return nil, e.unsupported("%s %s", r.Method, r.URL.Path)
}

// dockerdKey is the key of the request's *dockerd in its context.
type dockerdKey struct{}

// Handler returns the API. While the engine is stopped, it closes each connection without an answer.
func (e *Engine) Handler() http.Handler { return http.HandlerFunc(e.serveHTTP) }

func (e *Engine) serveHTTP(w http.ResponseWriter, r *http.Request) {
	d := e.admit()
	if d == nil {
		panic(http.ErrAbortHandler)
	}
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), dockerdKey{}, d))
	defer cancel()
	defer context.AfterFunc(d.ctx, cancel)()
	r = r.Clone(ctx)

	w.Header().Set("Api-Version", apiVersion)
	w.Header().Set("Server", "Docker/"+dockerVersion+" (linux)")
	w.Header().Set("Ostype", "linux")
	w.Header().Set("Docker-Experimental", "false")
	switch version := cutVersion(r); {
	case versions.GreaterThan(version, apiVersion):
		writeError(w, http.StatusBadRequest, "client version %s is too new. Maximum supported API version is %s", version, apiVersion)
	case versions.LessThan(version, minAPIVersion):
		writeError(w, http.StatusBadRequest,
			"client version %s is too old. Minimum supported API version is %s, please upgrade your client to a newer version", version, minAPIVersion)
	default:
		e.mux.ServeHTTP(w, r)
	}
	if d.ctx.Err() != nil {
		panic(http.ErrAbortHandler)
	}
}

// admit waits while the engine hangs. It returns the run that serves a new request, or nil if there is none.
func (e *Engine) admit() *dockerd {
	e.mu.Lock()
	defer e.unlock()
	d := e.dockerd
	if d == nil || e.awaitResponsive(d.ctx) != nil || d.shuttingDown {
		return nil
	}
	return d
}

// cutVersion removes a prefix such as /v1.44 from a request's path, and returns the request's API version.
func cutVersion(r *http.Request) string {
	first, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	if !strings.HasPrefix(first, "v1.") {
		return apiVersion
	}
	r.URL.Path = "/" + rest
	r.URL.RawPath = ""
	return first[1:]
}

// call is a request that is served with the engine's lock.
type call struct {
	*http.Request
	// life is canceled when the engine stops. Changes use it instead of the request's context, because Docker
	// completes them after the client has left.
	life context.Context
	body []byte
}

// newObject is an answer with status 201.
type newObject struct{ body any }

// stream is an answer that writes itself, without the engine's lock.
type stream func(w http.ResponseWriter)

// handle adapts a function that needs the engine's lock. Its result is a stream, a newObject, nil for status 204, or
// a value to send as JSON with status 200.
func (e *Engine) handle(serve func(*call) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			writeError(w, http.StatusBadRequest, "read the request: %v", err)
			return
		}
		life := r.Context().Value(dockerdKey{}).(*dockerd).ctx
		e.respond(&call{Request: r, life: life, body: body}, serve)(w)
	}
}

// respond calls serve, and encodes the result before it releases the lock, because the result may refer to the engine's state.
func (e *Engine) respond(r *call, serve func(*call) (any, error)) stream {
	e.mu.Lock()
	defer e.unlock()
	var result any
	err := r.life.Err()
	if err == nil {
		result, err = serve(r)
	}
	status := http.StatusOK
	switch v := result.(type) {
	case stream:
		return v
	case newObject:
		status, result = http.StatusCreated, v.body
	case nil:
		status = http.StatusNoContent
	}
	var encoded json.RawMessage
	if err == nil {
		encoded, err = json.Marshal(result)
	}
	refusal, refused := errors.AsType[*apiError](err)
	return func(w http.ResponseWriter) {
		switch {
		case r.life.Err() != nil:
		case refused:
			writeError(w, refusal.status, "%v", err)
		case err != nil:
			writeError(w, http.StatusInternalServerError, "%v", err)
		default:
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_, _ = w.Write(encoded) // The write fails if the client has left, and for status 204, which has no body.
		}
	}
}

// onContainer adapts a function that acts on the container in the request's path.
func (e *Engine) onContainer(serve func(*call, *instance) (any, error)) func(*call) (any, error) {
	return func(r *call) (any, error) {
		c, err := e.findContainer(r.PathValue("id"))
		if err != nil {
			return nil, err
		}
		if err := e.awaitStart(r.life, c); err != nil {
			return nil, err
		}
		if c.removed {
			return nil, notFound("No such container: %s", r.PathValue("id"))
		}
		return serve(r, c)
	}
}

func (r *call) decode(v any) error {
	if err := json.Unmarshal(r.body, v); err != nil {
		return invalid("invalid JSON: %v", err)
	}
	return nil
}

func (r *call) query(name string) string { return r.URL.Query().Get(name) }

// flag reads a boolean query parameter as Docker does.
func (r *call) flag(name string) bool {
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, strings.ToLower(r.query(name)))
}

// filtersOf returns a request's filters. To ignore an unknown filter would give a wrong answer, so it is an error.
func (e *Engine) filtersOf(r *call, known ...string) (filters.Args, error) {
	args, err := filters.FromJSON(r.query("filters"))
	if err != nil {
		return args, invalid("%v", err)
	}
	for _, key := range args.Keys() {
		if !slices.Contains(known, key) {
			return args, e.unsupported("the filter %q of %s", key, r.URL.Path)
		}
	}
	return args, nil
}

// flush sends what has been written so far. It reports whether the client is still there.
func flush(w http.ResponseWriter) bool { return http.NewResponseController(w).Flush() == nil }
