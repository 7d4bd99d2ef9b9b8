package outbound

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// The Docker engine opens its own connections to registries, so shoal cannot restrict them directly. Instead,
// the registry's address is checked beforehand, and the engine's errors are filtered afterwards, in case a
// redirect sent the engine to another server.

// lookupTimeout is the timeout for resolving a registry's host name. It is short because even a task whose
// image is already on the node has to wait for this check.
const lookupTimeout = 2 * time.Second

// CheckImage returns an error if the outbound connection limit does not allow the registry of an image.
func CheckImage(ctx context.Context, limit *api.OutboundLimit, image string) error {
	return checkRegistry(ctx, limit, api.ImageHost(image), net.DefaultResolver.LookupNetIP)
}

type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

func checkRegistry(ctx context.Context, limit *api.OutboundLimit, registry string, lookup lookupFunc) error {
	if forRegistry(limit, registry) == nil || isFixedRegistry(registry) {
		return nil
	}
	host, port := api.SplitRegistry(registry)
	err := checkLiteral(limit, host, port)
	if err == nil {
		err = checkResolved(ctx, limit, host, port, lookup)
	}
	if errors.Is(err, ErrRefused) {
		return RegistryRefused(registry)
	}
	if err != nil {
		return fmt.Errorf("registry %s: %w", registry, err)
	}
	return nil
}

// RegistryRefused returns the error, wrapping ErrRefused, for a registry at a loopback or link-local address
// that the caller may not connect to. The message adds that an administrator can allow that one registry
// without granting the privilege to use the host network.
func RegistryRefused(registry string) error {
	return fmt.Errorf("registry %s: %w, or to allow only this registry with 'shoal registry login %[1]s'", registry, ErrRefused)
}

// isFixedRegistry reports whether a caller has no control over what a registry's name resolves to. An invalid
// image reference, which Docker engines reject, has the registry "".
func isFixedRegistry(registry string) bool {
	return registry == "" || registry == "docker.io" || registry == api.BuildRegistry
}

func checkResolved(ctx context.Context, limit *api.OutboundLimit, host string, port uint16, lookup lookupFunc) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	// A failed lookup is ignored, because the Docker engine may use a proxy that can resolve names that this
	// node cannot.
	found, _ := lookup(ctx, "ip", host)
	for _, addr := range found {
		if err := check(limit, netip.AddrPortFrom(addr, port)); err != nil {
			return err
		}
	}
	return nil
}

// numericHost matches host names such as 127.1 and 0x7f000001, which some resolvers interpret as IP addresses.
var numericHost = lazyregexp.New(`(^|\.)(0x[0-9a-f]*|[0-9]+)$`)

// checkLiteral checks a host against the outbound connection limit, as far as that is possible without a DNS lookup.
func checkLiteral(limit *api.OutboundLimit, host string, port uint16) error {
	if addr, err := netip.ParseAddr(host); err == nil {
		return check(limit, netip.AddrPortFrom(addr, port))
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	switch {
	case host == "localhost" || strings.HasSuffix(host, ".localhost"):
		return check(limit, netip.AddrPortFrom(netip.IPv6Loopback(), port))
	case limit != nil && numericHost().MatchString(host):
		return ErrRefused
	}
	return nil
}

// knownReasons lists the common causes of a failed image pull, as they appear in the errors of Docker engines
// and registries.
var knownReasons = []string{
	"no matching manifest", "manifest unknown", "no space left on device", "toomanyrequests",
	"pull access denied", "no basic auth credentials", "authentication required", "unauthorized", "denied", "forbidden",
	"server gave HTTP response to HTTPS client", "certificate signed by unknown authority", "certificate has expired", "x509",
	"no such host", "server misbehaving", "connection refused", "connection reset", "network is unreachable", "no route to host",
	"did not answer in time", "timeout", "unexpected EOF", "invalid reference format", "not found",
}

// SafeReason returns the part of a Docker engine's registry error that a restricted caller may see. The full
// error can quote the response of any server that the registry redirected the engine to.
func SafeReason(text string) string {
	text = strings.ToLower(text)
	for _, reason := range knownReasons {
		if strings.Contains(text, strings.ToLower(reason)) {
			return reason
		}
	}
	return "unexpected error"
}
