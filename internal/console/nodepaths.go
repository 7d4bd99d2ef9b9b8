package console

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

const pathsEvery = 15 * time.Second

// pathsPage is the data for the page that shows how nodes reach each other.
type pathsPage struct {
	Answer      slowAnswer[api.ClusterPaths]
	Paths       excerpt[pathRow]
	FloatingIPs []api.AddressStatus
}

// pathRow is the path from one node to another in the WireGuard network.
type pathRow struct {
	From, To, Kind, RoundTrip, Loss string
	Condition                       api.Condition
}

func nodePaths(v *visit) (any, error) {
	floating, err := v.cluster.FloatingIPs(v.Context())
	if err != nil {
		return nil, err
	}
	p := pathsPage{FloatingIPs: floating}
	// Measuring idle paths causes traffic, which a page that stays open must not cause on a metered link.
	_, askedBefore := v.kept["paths"]
	p.Answer = askInBackground(v, "paths", "", pathsEvery, func(ctx context.Context) (api.ClusterPaths, error) {
		return v.cluster.Paths(ctx, endpoint.PathsParams{Measure: !askedBefore})
	})
	p.Paths = search(v, pathRows(p.Answer.Value), func(r pathRow) string { return r.From + " " + r.To + " " + r.Kind })
	return p, nil
}

// pathRows returns all paths, those that do not work first.
func pathRows(all api.ClusterPaths) (rows []pathRow) {
	nameOf := map[netip.Addr]string{}
	for _, n := range all.Nodes {
		nameOf[n.Addr] = n.Name
	}
	for _, n := range all.Nodes {
		if n.Status == nil {
			continue
		}
		for _, p := range n.Status.Paths {
			row := pathRow{From: n.Name, To: cmp.Or(nameOf[p.To], p.To.String()), Kind: p.Describe(nameOf[p.Via]), Condition: api.Healthy}
			switch p.Kind {
			case api.PathNone:
				row.Condition = api.Failing
			case api.PathIdle:
				row.Condition = api.Stopped
			}
			if p.RTT > 0 {
				row.RoundTrip = fmt.Sprintf("%.1f ms", p.RTT.Seconds()*1000)
				row.Loss = fmt.Sprintf("%.0f %%", p.Loss*100)
			}
			rows = append(rows, row)
		}
	}
	slices.SortStableFunc(rows, func(a, b pathRow) int {
		return cmp.Or(health.Urgency(a.Condition)-health.Urgency(b.Condition), format.Naturally(a.From, b.From))
	})
	return rows
}
