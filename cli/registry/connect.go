package registry

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Client talks to registries directly rather than through a daemon. It uses the credentials that "docker
// login" stored.
type Client struct {
	// Insecure lists the registries that are allowed to use plain HTTP or an unverified TLS certificate. As
	// in Docker, registries on a loopback address are always allowed to.
	Insecure []string
}

// timeout limits the total time of all registry requests for one reference. The responses are small.
const timeout = 2 * time.Minute

// Reference is a repository with a tag or a digest.
type Reference struct{ reference.Named }

// Scheme is the prefix that marks a stack in a registry, in arguments that also accept a file name.
const Scheme = "oci://"

// ParseReference parses a reference that has the same syntax as an image reference, with or without the
// Scheme prefix.
func ParseReference(text string) (Reference, error) {
	named, err := reference.ParseNormalizedNamed(strings.TrimPrefix(text, Scheme))
	if err != nil {
		return Reference{}, fmt.Errorf("%q is not a valid reference (expected a form such as registry.example.com/shop:1.2): %w", text, err)
	}
	return Reference{reference.TagNameOnly(named)}, nil
}

// At returns the reference pinned to the given digest. The tag is kept for readability.
func (r Reference) At(digest string) string {
	text, _, _ := strings.Cut(r.String(), "@")
	return text + "@" + digest
}

// withRemote calls do with the parsed reference and the authentication and transport options that the
// registry library needs. If do fails, withRemote adds advice to the error.
func (c Client) withRemote(ctx context.Context, r Reference, do func(context.Context, name.Reference, []remote.Option) error) error {
	host := reference.Domain(r)
	login, err := loginFor(ctx, host)
	if err != nil {
		return err
	}
	auth := authn.Anonymous
	if login.Username != "" || login.IdentityToken != "" || login.RegistryToken != "" {
		auth = authn.FromConfig(
			authn.AuthConfig{Username: login.Username, Password: login.Password, IdentityToken: login.IdentityToken, RegistryToken: login.RegistryToken},
		)
	}
	var parsing []name.Option
	to := restrictedTransport{host: host, verified: newTransport(nil)}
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
	options := []remote.Option{remote.WithContext(ctx), remote.WithAuth(auth), remote.WithTransport(registryauth.NewTokenServers(host, to))}
	if err := do(ctx, ref, options); err != nil {
		return fmt.Errorf("%s: %w", r, withAdvice(err, host))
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

// restrictedTransport is an HTTP transport that limits the size of responses and refuses to send plain HTTP to a registry
// that is not marked as insecure. The registry library would otherwise try plain HTTP for all private IP
// addresses.
type restrictedTransport struct {
	host               string
	verified, insecure *http.Transport
}

func (g restrictedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	to := g.verified
	switch {
	// A token server on another port of the registry's host usually has the registry's certificate.
	case r.URL.Hostname() != (&url.URL{Host: g.host}).Hostname():
	case g.insecure != nil:
		to = g.insecure
	case r.URL.Host == g.host && r.URL.Scheme != "https":
		return nil, errors.New("plain HTTP is not allowed")
	}
	answer, err := to.RoundTrip(r)
	if err == nil {
		answer.Body = http.MaxBytesReader(nil, answer.Body, compose.MaxLayer)
	}
	return answer, err
}

// withAdvice adds advice on what to do to common registry errors.
func withAdvice(err error, host string) error {
	refusal, _ := errors.AsType[*transport.Error](err)
	_, long := errors.AsType[*http.MaxBytesError](err)
	// Match on the error text, because the registry library combines the HTTPS and HTTP errors into one string.
	switch text := err.Error(); {
	case long:
		return fmt.Errorf("the registry's response is larger than the limit of %d MiB", compose.MaxLayer>>20)
	case refusal != nil && refusal.StatusCode == http.StatusNotFound:
		return fmt.Errorf("not found in the registry: %w", err)
	case refusal != nil && (refusal.StatusCode == http.StatusUnauthorized || refusal.StatusCode == http.StatusForbidden):
		return fmt.Errorf(`access denied: check the name, and log in with "docker login %s": %w`, host, err)
	case strings.Contains(text, "HTTP response to HTTPS client"):
		return fmt.Errorf("the registry uses plain HTTP: if you trust the network, add --insecure-registry %s", host)
	case strings.Contains(text, "x509:"):
		return fmt.Errorf("%w: add the registry's certificate authority (CA) to this machine's trusted CAs, or, if you trust the "+
			"network, add --insecure-registry %s", err, host)
	}
	return err
}

// Pinned returns the image reference pinned to the digest that the image currently has in the registry.
func (c Client) Pinned(ctx context.Context, image string) (pinned string, err error) {
	r, err := ParseReference(image)
	if err != nil {
		return "", err
	}
	err = c.withRemote(ctx, r, func(_ context.Context, ref name.Reference, options []remote.Option) error {
		found, err := remote.Get(ref, options...)
		if err == nil {
			pinned = r.At(found.Digest.String())
		}
		return err
	})
	return pinned, err
}
