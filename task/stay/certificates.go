package stay

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/cluster/lib/reconcile"
	"shoal/cluster/lib/secret"
	"shoal/lb/route"
)

// Certificate is the TLS certificate and private key of an HTTP route.
type Certificate struct {
	Chain string       // PEM
	Key   secret.Value // PEM
}

const (
	// refreshEvery is how often the leader is asked for a newer certificate.
	refreshEvery = time.Hour
	// retryMin is the initial retry delay while the leader has no certificate, or only a temporary one.
	retryMin = 10 * time.Second
	// askTimeout is the timeout for one certificate request to the leader.
	askTimeout = 10 * time.Second
)

// hosts returns the domains whose certificates a node saves to disk, given the part of the node state that is
// saved for a reboot (see Select). These are the domains of the routes to the node's own tasks. A node with
// the stay label, whose tasks are not rescheduled while it is down, also saves the certificates for tasks on
// other nodes, which may be at the same site.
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
	table, _ := route.Compile(services) // The managers report problems with the routes, so they are ignored here.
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

// certificateRequest schedules the next request to the leader for the certificate of a domain.
type certificateRequest struct {
	source  route.Certificate
	due     time.Time
	backoff reconcile.Backoff // delay before the next attempt if this attempt gets no certificate or only a temporary one
}

// setDomains drops the certificates of domains that are no longer needed, and schedules an immediate request for
// the certificates of new domains.
func (k *Keeper) setDomains(names map[string]route.Certificate) {
	maps.DeleteFunc(k.questions, func(name string, q *certificateRequest) bool {
		source, ok := names[name]
		return !ok || source != q.source
	})
	for name, source := range names {
		if k.questions[name] == nil {
			k.questions[name] = &certificateRequest{source: source, backoff: reconcile.Backoff{Min: retryMin, Max: refreshEvery}}
		}
	}
	k.certsMu.Lock()
	defer k.certsMu.Unlock()
	maps.DeleteFunc(k.certs, func(name string, _ Certificate) bool { return k.questions[name] == nil })
}

// refresh requests the certificates that are due from the leader, and returns the time until the next request is due.
func (k *Keeper) refresh(ctx context.Context) (next time.Duration) {
	next = refreshEvery
	for name, q := range k.questions {
		if time.Now().After(q.due) && !k.requestCertificate(ctx, name, q) {
			return retryMin
		}
		next = min(next, time.Until(q.due))
	}
	return next
}

// requestCertificate requests one certificate from the leader, and reports whether the leader answered.
func (k *Keeper) requestCertificate(ctx context.Context, name string, q *certificateRequest) (answered bool) {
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
		q.due = time.Now().Add(refreshEvery)
		q.backoff.Reset()
	} else {
		q.due = time.Now().Add(q.backoff.Next())
	}
	return true
}

// Certificate returns the saved certificate for the domain that a client requests. The certificate may have expired.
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
