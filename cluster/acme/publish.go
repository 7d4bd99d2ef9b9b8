package acme

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxChangesSize limits the bytes of one api.CertificateChanges, so that it fits into a response between nodes.
const maxChangesSize = 128 << 10

// Publisher offers the certificates of all routes to the nodes, so that no node needs the leader when a client arrives.
type Publisher struct {
	manager  *Manager
	changed  <-chan struct{}
	announce func(version string)
	current  atomic.Pointer[publication]
}

type publication struct {
	certificates api.TLSCertificates
	names        map[string]string // by fingerprint
}

// NewPublisher returns a Publisher. changed receives a value when the routes, the settings or a secret have changed.
// announce tells the nodes each new version of the certificates.
func NewPublisher(m *Manager, changed <-chan struct{}, announce func(version string)) *Publisher {
	return &Publisher{manager: m, changed: changed, announce: announce}
}

// Run keeps the published certificates up to date until ctx is canceled. Only the leader may call it.
func (p *Publisher) Run(ctx context.Context) error {
	defer p.announce(api.CertificatesPending)
	defer p.current.Store(nil)
	m := p.manager
	m.mu.Lock()
	clear(m.ordered) // Another leader may have renewed them.
	m.mu.Unlock()
	announced := ""
	for {
		var due <-chan time.Time
		// Until the routes are known, an empty list would make the nodes drop their certificates.
		if wanted := m.cfg.Wanted(); wanted != nil {
			all, wait, err := m.allCertificates(ctx, wanted)
			if err != nil {
				return err
			}
			if version := all.Version(); version != announced {
				p.current.Store(&publication{all, all.Fingerprints()})
				p.announce(version)
				announced = version
			}
			if len(all) > 0 {
				due = time.After(wait)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-p.changed:
		case <-due:
		}
	}
}

// allCertificates returns the certificate of each route's name, and how long that choice holds if nothing changes.
func (m *Manager) allCertificates(ctx context.Context, routes map[string]Wanted) (api.TLSCertificates, time.Duration, error) {
	wanted := map[string]Wanted{}
	for name, w := range routes {
		wanted[canonical(name)] = w
	}
	if _, ok := wanted[anyName]; !ok && len(wanted) > 0 {
		wanted[anyName] = Wanted{Internal: true} // for clients that send no server name
	}
	all, wait := api.TLSCertificates{}, sweepEvery
	for name, w := range wanted {
		c, _ := m.choose(wanted, name) // Status reports why a certificate is missing.
		if c == nil && w.Secret != "" {
			wait = min(wait, againLater) // The secret's certificate may not have begun yet.
			if strings.HasPrefix(name, "*.") {
				continue // The secret may cover some hosts of the wildcard, so the nodes ask for each host.
			}
		}
		if c == nil {
			var err error
			c, err = m.localCertificate(ctx, name)
			if errdefs.IsInvalidArgument(err) {
				continue
			}
			if err != nil {
				return nil, 0, err
			}
		}
		wait = min(wait, c.leaf().NotAfter.Sub(m.now()))
		if a := c.answer(0); len(a.Chain) < maxChangesSize/2 {
			all[name] = api.TLSCertificate{Chain: a.Chain, Key: a.Key}
		}
	}
	return all, max(wait, time.Second), nil
}

// Changes returns what a node must change that has the certificates with the given fingerprints.
func (p *Publisher) Changes(have []string) (api.CertificateChanges, error) {
	now := p.current.Load()
	if now == nil {
		return api.CertificateChanges{}, errdefs.ErrUnavailable.WithMessage("the leader has not listed the certificates yet")
	}
	changes := api.CertificateChanges{New: api.TLSCertificates{}}
	has, size := map[string]bool{}, 0
	for _, fingerprint := range have {
		has[fingerprint] = true
		if _, ok := now.names[fingerprint]; !ok {
			changes.Outdated = append(changes.Outdated, fingerprint)
			size += len(fingerprint)
		}
	}
	for fingerprint, name := range now.names {
		if has[fingerprint] {
			continue
		}
		if size >= maxChangesSize {
			changes.More = true
			break
		}
		c := now.certificates[name]
		changes.New[name] = c
		size += len(name) + len(c.Chain) + len(c.Key.Reveal())
	}
	return changes, nil
}
