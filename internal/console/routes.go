package console

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/health"
)

// routeRow is a reverse proxy route prepared for display on the console's pages.
type routeRow struct {
	api.HTTPRoute
	Hosts     []link
	Simple    bool // Simple is true if the routing rule matches only on host names.
	Condition api.Condition
	Problems  []string
}

type link struct{ URL, Name string }

// routeListPage is the data for the page that lists all reverse proxy routes.
type routeListPage struct {
	excerpt[routeRow]
	Troubled int
	Worst    api.Condition // Worst is the worst condition among all routes.
	// Next is the certificate that expires first.
	Next     *api.RouteCertificate
	Requests slowAnswer[notableRequests]
}

func httpRoutes(v *visit) (any, error) {
	found, err := v.cluster.HTTPRoutes(v.Context())
	if err != nil {
		return nil, err
	}
	page := routeListPage{Worst: api.Healthy}
	all := make([]routeRow, 0, len(found))
	for _, r := range found {
		one := newRouteRow(r, time.Now())
		if one.Condition != api.Healthy {
			page.Troubled++
		}
		for i := range r.Certificates {
			if c := &r.Certificates[i]; page.Next == nil || c.Until.Before(page.Next.Until) {
				page.Next = c
			}
		}
		all = append(all, one)
	}
	slices.SortStableFunc(all, func(a, b routeRow) int { return health.Urgency(a.Condition) - health.Urgency(b.Condition) })
	if len(all) > 0 {
		page.Worst = all[0].Condition
	}
	page.excerpt = search(v, all, func(r routeRow) string {
		return strings.Join(append(r.Problems, r.Service, r.Name, r.Rule), " ")
	})
	page.Requests = v.notableRequests(page.excerpt)
	return page, nil
}

var (
	// hostRule matches the host names in a routing rule written in Traefik's syntax.
	hostRule  = lazyregexp.New("Host\\(`([A-Za-z0-9.-]+)`\\)")
	onlyHosts = lazyregexp.New("^(Host\\(`[A-Za-z0-9.-]+`\\)( \\|\\| )?)+$")
)

func newRouteRow(r api.HTTPRoute, now time.Time) routeRow {
	out := routeRow{HTTPRoute: r, Condition: api.Healthy}
	if r.Problem != "" {
		out.Condition, out.Problems = api.Failing, append(out.Problems, r.Problem)
	}
	if r.Maintenance != nil {
		out.Condition, out.Problems = api.Warned, append(out.Problems, "in maintenance mode")
	}
	for _, c := range r.Certificates {
		problem := c.Problem
		if !c.Until.After(now) {
			problem = strings.TrimPrefix(problem+"; the certificate has expired", "; ")
			out.Condition = api.Failing
		}
		if problem == "" {
			continue
		}
		out.Problems = append(out.Problems, c.Host+": "+problem)
		if out.Condition == api.Healthy {
			out.Condition = api.Warned
		}
	}
	out.Simple = onlyHosts().MatchString(r.Rule)
	if r.HTTP || r.HTTPS {
		scheme := "http://"
		if r.HTTPS {
			scheme = "https://"
		}
		for _, m := range hostRule().FindAllStringSubmatch(r.Rule, -1) {
			out.Hosts = append(out.Hosts, link{scheme + m[1], m[1]})
		}
	}
	return out
}
