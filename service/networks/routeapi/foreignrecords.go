package routeapi

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/service/control"
)

// foreignLookupTimeout limits how long the DNS delays the report of a failed order.
const foreignLookupTimeout = 3 * time.Second

// ForeignRecords names the DNS records of a domain that are not known to belong to the cluster, or returns "". One such
// record can make an order fail although the others are right, because Let's Encrypt prefers IPv6.
func ForeignRecords(ctx context.Context, c *control.Control, host string) string {
	ctx, cancel := context.WithTimeout(ctx, foreignLookupTimeout)
	defer cancel()
	v := c.View()
	own := nodeAddrs(v)
	if cluster := v.Cluster(); cluster != nil {
		for _, holder := range cluster.AddressHolders {
			own = append(own, holder.Addr.Addr())
		}
	}
	return describeForeignRecords(lookUp(ctx, c, []string{host})[host], own)
}

func describeForeignRecords(found, own []netip.Addr) string {
	var records []string
	for _, addr := range found {
		addr = addr.Unmap().WithZone("")
		switch {
		case slices.Contains(own, addr):
		case addr.Is4():
			records = append(records, "A "+addr.String())
		default:
			records = append(records, "AAAA "+addr.String())
		}
	}
	if len(records) == 0 {
		return ""
	}
	slices.Sort(records)
	return fmt.Sprintf("check these DNS records, whose IP addresses are not known as a node's: %s", strings.Join(records, ", "))
}
