package api

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// PrivateSourceLabel is the cluster label that says whether the built-in reverse proxy connects to tasks from
// PrivateSourceRange instead of a link-local range.
const PrivateSourceLabel = HTTPLabel + ".private-source"

// PrivateSourceRange has the reverse proxy's source addresses for applications that accept only private (RFC 1918)
// clients. Applications configure this range, so it must never change.
var PrivateSourceRange = netip.MustParsePrefix("10.55.255.0/24")

// HasPrivateSource reports whether the reverse proxy connects to tasks from PrivateSourceRange.
func (c *Cluster) HasPrivateSource() bool {
	if on, err := parse.Bool(c.Spec.Labels[PrivateSourceLabel]); err == nil {
		return on
	}
	return c.PrivateSource != nil && *c.PrivateSource
}
