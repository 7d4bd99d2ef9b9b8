package facts

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

const maxRedirects = 10

// listClient returns an HTTP client for the lists of a repository. It sends credentials only to the registry's host.
func (s *session) listClient(ctx context.Context, repo name.Repository) (*http.Client, error) {
	rt, err := transport.NewWithContext(ctx, repo.Registry, s.auth, transport.NewRetry(s.transport), []string{repo.Scope(transport.PullScope)})
	if err != nil {
		return nil, err
	}
	return &http.Client{Transport: rt, CheckRedirect: checkRedirect}, nil
}

// checkRedirect refuses a redirect to another host that has an internal IP address, as the registry library does for
// manifests. This also protects callers without an outbound connection limit.
func checkRedirect(r *http.Request, via []*http.Request) error {
	if len(via) >= maxRedirects {
		return errors.New("too many redirects")
	}
	host := r.URL.Hostname()
	addr, err := netip.ParseAddr(host)
	if err == nil && host != via[0].URL.Hostname() && (addr.IsPrivate() || !addr.IsGlobalUnicast()) {
		return fmt.Errorf("the registry redirects to the internal IP address %s, which is not allowed", host)
	}
	return nil
}

// nextPage returns the URL with the relation "next" from the Link headers (RFC 8288), or nil if there is none.
// at is the URL that has answered, which is on another host if the registry has redirected the request.
func nextPage(at *url.URL, links []string) (*url.URL, error) {
	for _, link := range links {
		for rest := link; ; {
			_, after, ok := strings.Cut(rest, "<")
			target, after, closed := strings.Cut(after, ">")
			if !ok || !closed {
				break
			}
			var parameters string
			parameters, rest, _ = strings.Cut(after, ",")
			if !isNext(parameters) {
				continue
			}
			next, err := at.Parse(target)
			if err != nil {
				return nil, fmt.Errorf("the next page of the list has the invalid URL %q: %w", target, err)
			}
			// Keep the scheme and host that have answered, so that a link cannot lead to another server, and
			// because a registry behind a proxy may not know that clients use TLS.
			next.Scheme, next.Host = at.Scheme, at.Host
			return next, nil
		}
	}
	return nil, nil
}

func isNext(parameters string) bool {
	for p := range strings.SplitSeq(parameters, ";") {
		key, value, _ := strings.Cut(p, "=")
		if strings.EqualFold(strings.TrimSpace(key), "rel") &&
			slices.Contains(strings.Fields(strings.ToLower(strings.Trim(strings.TrimSpace(value), `"`))), "next") {
			return true
		}
	}
	return false
}
