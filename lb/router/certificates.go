package router

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

const (
	acmeProtocol = "acme-tls/1"
	// maxNames limits the number of domains in the cache, with or without a certificate.
	maxNames = 16 << 10
	// maxAsking limits the concurrent certificate requests to the daemon for domains that have no route.
	maxAsking = 8
	// refusedTime is how long a failed certificate lookup is cached.
	refusedTime = 10 * time.Second
	// renewEvery is how often the daemon is asked for a newer certificate for a domain that is in use.
	renewEvery = time.Hour
	retryRenew = time.Minute
)

// askCertificate is the signature of Certificates.Certificate.
type askCertificate func(ctx context.Context, name, protocol string) (*tls.Certificate, time.Duration, error)

// certificates holds the cluster's TLS certificates, so that handshakes work without the daemon. The daemon sends those
// of all routes in advance. It is asked only for names that these do not cover, such as the hosts of a route that
// matches any host.
type certificates struct {
	routes routeCertificates
	ask    askCertificate
	asking chan struct{}

	mu    sync.Mutex
	names map[string]*cachedCertificate
	hosts map[string]route.Certificate
}

// cachedCertificate is the cache entry for one domain.
type cachedCertificate struct {
	ready   chan struct{} // Closed when the first lookup has finished.
	cert    *tls.Certificate
	err     error
	again   time.Time // When to ask the daemon again.
	renewal bool      // A renewal is in progress.
}

func newCertificates(ask askCertificate) *certificates {
	return &certificates{ask: ask, asking: make(chan struct{}, maxAsking), names: map[string]*cachedCertificate{}}
}

// config returns the TLS configuration for the server.
func (c *certificates) config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return c.get(hello.Context(), hello.ServerName)
		},
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if len(hello.SupportedProtos) != 1 || hello.SupportedProtos[0] != acmeProtocol {
				return nil, nil
			}
			name, err := nameOf(hello.ServerName)
			if err != nil {
				return nil, err
			}
			cert, _, err := c.ask(hello.Context(), name, acmeProtocol)
			if err != nil {
				return nil, err
			}
			return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{acmeProtocol}, Certificates: []tls.Certificate{*cert}}, nil
		},
	}
}

// nameOf validates the server name (SNI) that a client sent. It returns "" if the client connected by IP address.
func nameOf(s string) (string, error) {
	s = strings.ToLower(strings.TrimSuffix(s, "."))
	if net.ParseIP(s) != nil {
		return "", nil // Some clients send an IP address as the server name.
	}
	if len(s) > 253 || strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" {
		return "", errors.New("the server name is not a valid host name")
	}
	return s, nil
}

func (c *certificates) get(ctx context.Context, name string) (*tls.Certificate, error) {
	name, err := nameOf(name)
	if err != nil {
		return nil, err
	}
	if cert := c.routes.get(name); cert != nil {
		return cert, nil
	}
	c.mu.Lock()
	n, now := c.names[name], time.Now()
	switch {
	case n == nil || n.err != nil && now.After(n.again):
		if len(c.names) >= maxNames {
			c.forget()
		}
		n = &cachedCertificate{ready: make(chan struct{})}
		c.names[name] = n
		// Other clients may wait for this lookup, so it continues if this client disconnects.
		go c.first(name, n, covers(c.hosts, name))
	case n.cert != nil && now.After(n.again) && !n.renewal:
		n.renewal = true
		go c.renew(name, n)
	}
	c.mu.Unlock()
	select {
	case <-n.ready:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.cert == nil {
		return nil, fmt.Errorf("no certificate for %q: %w", name, n.err)
	}
	return n.cert, nil
}

// first does the first certificate lookup for a domain. Lookups for domains without a route share a limit, so
// that a flood of unknown domains does not delay real ones.
func (c *certificates) first(name string, n *cachedCertificate, routed bool) {
	var (
		cert  *tls.Certificate
		again time.Duration
		err   error
	)
	if routed {
		cert, again, err = c.ask(context.Background(), name, "")
	} else {
		select {
		case c.asking <- struct{}{}:
			cert, again, err = c.ask(context.Background(), name, "")
			<-c.asking
		default:
			err = errors.New("too many clients are requesting certificates for unknown domains")
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n.cert, n.err, n.again = cert, err, time.Now().Add(refusedTime)
	switch {
	case err == nil:
		n.again = renewAt(cert, again)
	case isNotListening(err) || routed:
		n.again = time.Now() // Do not cache the failure: the cluster may only be without a leader for a moment.
	}
	close(n.ready)
}

// renew replaces a cached certificate. If the daemon does not return one, the old certificate stays in use.
func (c *certificates) renew(name string, n *cachedCertificate) {
	cert, again, err := c.ask(context.Background(), name, "")
	c.mu.Lock()
	defer c.mu.Unlock()
	n.renewal, n.again = false, time.Now().Add(retryRenew)
	if err == nil {
		n.cert, n.again = cert, renewAt(cert, again)
	}
}

// renewAt returns when to ask for a newer certificate: at the time that the managers specified, or earlier if
// the certificate expires soon.
func renewAt(cert *tls.Certificate, again time.Duration) time.Time {
	left := time.Until(cert.Leaf.NotAfter) / 3
	return time.Now().Add(min(max(left, retryRenew), renewEvery, again))
}

// forget frees space in the cache. It removes domains without a certificate first. Domains with a route are
// never removed, because their certificates could not be fetched again while no manager is reachable.
func (c *certificates) forget() {
	for name, n := range c.names {
		if n.err != nil {
			delete(c.names, name)
		}
	}
	for name := range c.names {
		if len(c.names) < maxNames*3/4 {
			return
		}
		if _, routed := c.hosts[name]; !routed {
			delete(c.names, name)
		}
	}
}

// set updates which domains have routes, and the source of their certificates. If the source of a domain
// changed, the next handshake fetches its certificate again.
func (c *certificates) set(hosts map[string]route.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.hosts
	c.hosts = hosts
	for name, n := range c.names {
		was, had := find(old, name)
		is, has := find(hosts, name)
		if had == has && was == is {
			continue
		}
		select {
		case <-n.ready:
			delete(c.names, name)
		default: // Clients are still waiting for this lookup.
		}
	}
}

func covers(hosts map[string]route.Certificate, name string) bool {
	_, ok := find(hosts, name)
	return ok
}

func find(hosts map[string]route.Certificate, name string) (route.Certificate, bool) {
	if c, ok := hosts[name]; ok {
		return c, true
	}
	_, parent, _ := strings.Cut(name, ".")
	c, ok := hosts["*."+parent]
	return c, ok
}

// pack serializes all cached certificates for the next router process.
func (c *certificates) pack() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string]certificateMessage{}
	for name, n := range c.names {
		if n.cert == nil {
			continue
		}
		if m, err := pack(n.cert); err == nil {
			m.Again = time.Until(n.again)
			all[name] = m
		}
	}
	for name, cert := range c.routes.all() {
		if m, err := pack(cert); err == nil {
			all[name] = m
		}
	}
	out, err := json.Marshal(all)
	if err != nil {
		return nil
	}
	return out
}

// unpack loads the certificates of the previous router process. Certificates that cannot be read are fetched
// from the daemon when they are needed.
func (c *certificates) unpack(data []byte) {
	var all map[string]certificateMessage
	if json.Unmarshal(data, &all) != nil {
		return
	}
	ready := make(chan struct{})
	close(ready)
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, m := range all {
		if len(m.Chain) == 0 || c.names[name] != nil {
			continue
		}
		if cert, err := m.unpack(); err == nil {
			c.names[name] = &cachedCertificate{ready: ready, cert: cert, again: time.Now().Add(m.Again)}
		}
	}
}
