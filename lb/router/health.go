package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

// maxRedirects limits the number of redirects that a health check follows.
const maxRedirects = 10

// warmUp keeps requests away from a task until it has passed its first health check. Otherwise, all waiting
// requests would reach the task before that check.
func (b *backend) warmUp() {
	b.warming.Store(true)
	b.unhealthy.Store(true)
}

// watch runs health checks against the task until the task is removed.
func (b *backend) watch(r *route.Route) {
	h := *r.Health
	h.Interval, h.Timeout = cmp.Or(max(h.Interval, 0), 30*time.Second), cmp.Or(max(h.Timeout, 0), 5*time.Second)
	next := time.NewTimer(0)
	defer next.Stop()
	began := time.Now()
	for {
		select {
		case <-b.life.Done():
			return
		case <-next.C:
		}
		sick := b.check(h) != nil
		b.unhealthy.Store(sick)
		if !sick || time.Since(began) > holdTime {
			b.warming.Store(false)
		}
		switch {
		case b.warming.Load():
			next.Reset(min(retryEvery, h.Interval))
		case sick && h.SickInterval > 0:
			next.Reset(h.SickInterval)
		default:
			next.Reset(h.Interval)
		}
	}
}

// is reports whether a redirect points to the task itself, by IP address or by the given host name. Other
// redirects are not followed, because labels must not be able to send the router to arbitrary addresses.
func (b *backend) is(u *url.URL, name string) bool {
	if strings.EqualFold(u.Host, name) || u.Host == b.host {
		return true
	}
	return u.Port() == "" && (u.Hostname() == b.at.Addr().String() || name != "" && strings.EqualFold(u.Host, hostOf(name)))
}

func (b *backend) check(h route.Health) error {
	ctx, cancel := context.WithTimeout(b.life, h.Timeout)
	defer cancel()
	to, scheme := b, cmp.Or(h.Scheme, b.scheme)
	if port := cmp.Or(h.Port, b.at.Port()); port != b.at.Port() || scheme != b.scheme {
		to = newBackend(b.task, netip.AddrPortFrom(b.at.Addr(), port), scheme)
		defer to.leave()
	}
	path, err := url.Parse(h.Path)
	if err != nil {
		return err
	}
	base := url.URL{Scheme: "http", Host: to.host}
	if scheme == route.HTTPS {
		base.Scheme = "https"
	}
	req, err := http.NewRequestWithContext(ctx, cmp.Or(h.Method, http.MethodGet), base.ResolveReference(path).String(), nil)
	if err != nil {
		return err
	}
	for name, value := range h.Headers {
		req.Header.Set(name, value)
	}
	req.Host = cmp.Or(h.Host, req.Host)
	client := http.Client{Transport: to.transport(), CheckRedirect: func(next *http.Request, via []*http.Request) error {
		switch {
		case !h.Redirects || next.URL.Scheme != base.Scheme || !to.is(next.URL, h.Host):
			return http.ErrUseLastResponse
		case len(via) > maxRedirects:
			return errors.New("too many redirects")
		}
		return nil
	}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	_ = resp.Body.Close() // Only the status matters, not the body.
	if h.Status != 0 && resp.StatusCode != h.Status || h.Status == 0 && (resp.StatusCode < 200 || resp.StatusCode >= 400) {
		return fmt.Errorf("status %d", resp.StatusCode)
	}
	return nil
}
