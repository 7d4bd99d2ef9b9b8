package outbound

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"shoal/internal/api"
)

// An engine opens its own connections to registries. So its registry is checked beforehand, and its errors are
// filtered afterwards, in case a redirect has led it to another server.

// lookupTimeout is short because a task whose image is already on the node waits for the check, too.
const lookupTimeout = 2 * time.Second

// CheckImage returns an error if a limit does not allow the registry of an image.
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

// RegistryRefused returns ErrRefused for a registry, which an administrator can allow without granting the privilege.
func RegistryRefused(registry string) error {
	return fmt.Errorf("registry %s: %w, or to allow only this registry with 'shoal registry login %[1]s'", registry, ErrRefused)
}

// isFixedRegistry reports whether a caller has no influence on where a registry's name leads. An invalid reference,
// which engines refuse, has the registry "".
func isFixedRegistry(registry string) bool {
	return registry == "" || registry == "docker.io" || registry == api.BuildRegistry
}

func checkResolved(ctx context.Context, limit *api.OutboundLimit, host string, port uint16, lookup lookupFunc) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, _ := lookup(ctx, "ip", host) // the engine may have a proxy that knows more names than this node
	for _, addr := range found {
		if err := check(limit, netip.AddrPortFrom(addr, port)); err != nil {
			return err
		}
	}
	return nil
}

// numericHost matches names such as 127.1 and 0x7f000001, which some resolvers read as IP addresses.
var numericHost = regexp.MustCompile(`(^|\.)(0x[0-9a-f]*|[0-9]+)$`)

// checkLiteral checks a host as far as that is possible without resolving it.
func checkLiteral(limit *api.OutboundLimit, host string, port uint16) error {
	if addr, err := netip.ParseAddr(host); err == nil {
		return check(limit, netip.AddrPortFrom(addr, port))
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	switch {
	case host == "localhost" || strings.HasSuffix(host, ".localhost"):
		return check(limit, netip.AddrPortFrom(netip.IPv6Loopback(), port))
	case limit != nil && numericHost.MatchString(host):
		return ErrRefused
	}
	return nil
}

// knownReasons are the usual causes of a failed pull, in the words of engines and registries.
var knownReasons = []string{
	"no matching manifest", "manifest unknown", "no space left on device", "toomanyrequests",
	"pull access denied", "no basic auth credentials", "authentication required", "unauthorized", "denied", "forbidden",
	"server gave HTTP response to HTTPS client", "certificate signed by unknown authority", "certificate has expired", "x509",
	"no such host", "server misbehaving", "connection refused", "connection reset", "network is unreachable", "no route to host",
	"did not answer in time", "timeout", "unexpected EOF", "invalid reference format", "not found",
}

// SafeReason returns what a limited caller may read of an engine's error about a registry. The error itself can quote
// the answer of any server that the registry has redirected the engine to.
func SafeReason(text string) string {
	text = strings.ToLower(text)
	for _, reason := range knownReasons {
		if strings.Contains(text, strings.ToLower(reason)) {
			return reason
		}
	}
	return "unexpected error"
}
