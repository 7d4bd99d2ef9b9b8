package registry

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"shoal/cli/compose"
)

// Client talks to registries itself, not through a daemon, with the credentials of "docker login".
type Client struct {
	// Insecure names the registries that may use plain HTTP, or any certificate. As in Docker, those on loopback may.
	Insecure []string
}

// timeout bounds all requests about one reference: their answers are small.
const timeout = 2 * time.Minute

// Reference is a repository with a tag or a digest.
type Reference struct{ reference.Named }

// Scheme is what the reference of a stack begins with where a file could be named instead.
const Scheme = "oci://"

// ParseReference parses a reference like that of an image, with or without Scheme.
func ParseReference(text string) (Reference, error) {
	named, err := reference.ParseNormalizedNamed(strings.TrimPrefix(text, Scheme))
	if err != nil {
		return Reference{}, fmt.Errorf("%q is not like registry.example.com/shop:1.2: %w", text, err)
	}
	return Reference{reference.TagNameOnly(named)}, nil
}

// At returns the reference with this digest. It keeps the tag, for people to read.
func (r Reference) At(digest string) string {
	text, _, _ := strings.Cut(r.String(), "@")
	return text + "@" + digest
}

// with calls a function with what the library needs to reach a reference, and explains its error.
func (c Client) with(ctx context.Context, r Reference, do func(context.Context, name.Reference, []remote.Option) error) error {
	host := reference.Domain(r)
	login, err := loginFor(ctx, host)
	if err != nil {
		return err
	}
	auth := authn.Anonymous
	if login.Username != "" || login.IdentityToken != "" || login.RegistryToken != "" {
		auth = authn.FromConfig(authn.AuthConfig{Username: login.Username, Password: login.Password, IdentityToken: login.IdentityToken, RegistryToken: login.RegistryToken})
	}
	var parsing []name.Option
	to := guarded{host: host, verified: newTransport(nil)}
	defer to.verified.CloseIdleConnections()
	if slices.Contains(c.Insecure, host) || onLoopback(host) {
		parsing, to.insecure = []name.Option{name.Insecure}, newTransport(&tls.Config{InsecureSkipVerify: true})
		defer to.insecure.CloseIdleConnections()
	}
	ref, err := name.ParseReference(r.String(), parsing...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := do(ctx, ref, []remote.Option{remote.WithContext(ctx), remote.WithAuth(auth), remote.WithTransport(to)}); err != nil {
		return fmt.Errorf("%s: %w", r, explained(err, host))
	}
	return nil
}

func onLoopback(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]"))
	return host == "localhost" || ip.IsLoopback()
}

func newTransport(config *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSClientConfig: config, TLSHandshakeTimeout: 10 * time.Second, ResponseHeaderTimeout: 30 * time.Second,
	}
}

// guarded bounds answers, and sends no plain HTTP to a secure registry: the library tries it for all private addresses.
type guarded struct {
	host               string
	verified, insecure *http.Transport
}

func (g guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	to := g.verified
	switch {
	case r.URL.Host != g.host:
	case g.insecure != nil:
		to = g.insecure
	case r.URL.Scheme != "https":
		return nil, errors.New("plain HTTP is not allowed")
	}
	answer, err := to.RoundTrip(r)
	if err == nil {
		answer.Body = http.MaxBytesReader(nil, answer.Body, compose.MaxLayer)
	}
	return answer, err
}

// explained says what to do about the usual errors.
func explained(err error, host string) error {
	refusal, _ := errors.AsType[*transport.Error](err)
	_, long := errors.AsType[*http.MaxBytesError](err)
	switch text := err.Error(); { // the library joins the errors of HTTPS and HTTP as texts
	case long:
		return fmt.Errorf("an answer of the registry has more than %d MiB", compose.MaxLayer>>20)
	case refusal != nil && refusal.StatusCode == http.StatusNotFound:
		return fmt.Errorf("not found in the registry: %w", err)
	case refusal != nil && (refusal.StatusCode == http.StatusUnauthorized || refusal.StatusCode == http.StatusForbidden):
		return fmt.Errorf(`access denied: check the name, and log in with "docker login %s": %w`, host, err)
	case strings.Contains(text, "HTTP response to HTTPS client"):
		return fmt.Errorf("the registry uses plain HTTP: if you trust the network, add --insecure-registry %s", host)
	case strings.Contains(text, "x509:"):
		return fmt.Errorf("%w: add its CA to those of this machine, or, if you trust the network, add --insecure-registry %s", err, host)
	}
	return err
}

// Pinned returns an image's reference with the digest that it has now.
func (c Client) Pinned(ctx context.Context, image string) (pinned string, err error) {
	r, err := ParseReference(image)
	if err != nil {
		return "", err
	}
	err = c.with(ctx, r, func(_ context.Context, ref name.Reference, options []remote.Option) error {
		found, err := remote.Get(ref, options...)
		if err == nil {
			pinned = r.At(found.Digest.String())
		}
		return err
	})
	return pinned, err
}
