package stay

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/secret"
	"shoal/lb/route"
)

// Certificate is that of an HTTP route.
type Certificate struct {
	Chain string       // PEM
	Key   secret.Value // PEM
}

const (
	// refreshEvery is how often the leader is asked for a newer certificate.
	refreshEvery = time.Hour
	// retryMin begins the backoff while the leader has none, or only a provisional one.
	retryMin = 10 * time.Second
	// askTimeout bounds one question.
	askTimeout = 10 * time.Second
)

// hosts returns the names whose certificates a node keeps, for a state from Select: those of the routes
// to its own tasks. A node with the label also keeps those of tasks elsewhere, which may be at its site.
func hosts(s *api.NodeState) map[string]route.Certificate {
	var services []route.Service
	for _, id := range slices.Sorted(maps.Keys(s.Endpoints)) {
		if e := s.Endpoints[id]; len(e.HTTP) > 0 {
			services = append(services, route.Service{ID: e.ServiceID, Name: e.ServiceName, Labels: e.HTTP, Stack: e.Stack, Scope: e.Scope})
		}
	}
	served := func(by route.Server) bool {
		e := s.Endpoints[by.Service]
		return e != nil && slices.ContainsFunc(e.Backends, func(b api.Backend) bool { return s.Node.Stays() || b.NodeID == s.Node.ID })
	}
	table, _ := route.Compile(services) // the managers report its problems
	all, out := table.Hosts(), map[string]route.Certificate{}
	for _, r := range table.Routes() {
		if !slices.ContainsFunc(r.Servers(), served) {
			continue
		}
		if r.Secure && r.AnyHost() {
			out["*"] = all["*"]
		}
		for _, name := range r.Hosts() {
			out[name] = all[name]
		}
	}
	return out
}

// question says when to ask for the certificate of a name.
type question struct {
	source route.Certificate
	due    time.Time
	pause  time.Duration // before the next attempt that gets no lasting certificate
}

// follow drops the certificates of names that are not wanted any more, and makes new ones due.
func (k *Keeper) follow(names map[string]route.Certificate) {
	maps.DeleteFunc(k.questions, func(name string, q *question) bool { source, ok := names[name]; return !ok || source != q.source })
	for name, source := range names {
		if k.questions[name] == nil {
			k.questions[name] = &question{source: source, pause: retryMin}
		}
	}
	k.certsMu.Lock()
	defer k.certsMu.Unlock()
	maps.DeleteFunc(k.certs, func(name string, _ Certificate) bool { return k.questions[name] == nil })
}

// refresh asks for the certificates that are due, and returns when the next one is.
func (k *Keeper) refresh(ctx context.Context) (next time.Duration) {
	next = refreshEvery
	for name, q := range k.questions {
		if time.Now().After(q.due) && !k.ask(ctx, name, q) {
			return retryMin
		}
		next = min(next, time.Until(q.due))
	}
	return next
}

// ask asks the leader for one certificate, and reports whether it has answered.
func (k *Keeper) ask(ctx context.Context, name string, q *question) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c, lasting, err := k.cfg.Certificate(ctx, name)
	switch {
	case errdefs.IsUnavailable(err):
		return false
	case err != nil:
		k.log.Warn("cannot keep a certificate; after a reboot without managers, HTTPS fails for this name", zap.String("name", name), zap.Error(err))
	default:
		k.certsMu.Lock()
		k.certs[name] = c
		k.certsMu.Unlock()
	}
	if err == nil && lasting {
		q.due, q.pause = time.Now().Add(refreshEvery), retryMin
	} else {
		q.due, q.pause = time.Now().Add(q.pause), min(2*q.pause, refreshEvery)
	}
	return true
}

// Certificate returns the kept certificate for a name that a client asks for. It may have expired.
func (k *Keeper) Certificate(name string) (Certificate, bool) {
	_, parent, _ := strings.Cut(name, ".")
	k.certsMu.Lock()
	defer k.certsMu.Unlock()
	for _, name := range []string{name, "*." + parent, "*"} {
		if c, ok := k.certs[name]; ok {
			return c, true
		}
	}
	return Certificate{}, false
}
