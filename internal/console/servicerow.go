package console

import (
	"context"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// serviceRow is a service with the health that "shoal ps" shows for it.
type serviceRow struct {
	api.ServiceOverview
	health.Summary
	Links       []address
	Change      change
	CPU, Memory sparkline
}

func newServiceRow(s api.ServiceOverview) serviceRow {
	return serviceRow{ServiceOverview: s, Summary: health.Summarize(s)}
}

// IsJob reports whether the service's tasks are meant to complete.
func (r serviceRow) IsJob() bool { return strings.HasSuffix(r.Mode, "job") || r.Schedule != "" }

// Color returns the condition whose color represents the service's health.
func (r serviceRow) Color() api.Condition {
	switch {
	case r.NeedsAttention && !health.NeedsAttention(r.Condition):
		return api.Failing
	case r.Condition == api.Healthy && r.Idle != "":
		return api.Stopped
	}
	return r.Condition
}

// Headline returns the cause of the service's problem in a few words.
func (r serviceRow) Headline() string {
	if r.Cause != "" {
		return r.Cause
	}
	return abbreviate(line(r.Reason), 100)
}

// Detail returns the full error, or "" if the headline already contains all of it.
func (r serviceRow) Detail() string {
	if r.Reason == r.Headline() {
		return ""
	}
	return abbreviate(r.Reason, 2000)
}

// FirstLinks returns the addresses that fit into a table row.
func (r serviceRow) FirstLinks() []address { return r.Links[:min(len(r.Links), 2)] }

// abbreviate cuts a text to at most limit characters.
func abbreviate(text string, limit int) string {
	if runes := []rune(text); len(runes) > limit {
		return string(runes[:limit-1]) + "…"
	}
	return text
}

// optionalPart returns data without which a page is still useful, or the zero value if the request fails. Both results
// are cached for a few seconds.
func optionalPart[T any](v *visit, name string, ask func(context.Context) (T, error)) T {
	value, _ := cachedForVisit(v, name, 5*time.Second, func() (T, error) {
		value, _ := ask(v.Context())
		return value, nil
	})
	return value
}

// serviceRows adds addresses and the last change to services.
func (v *visit) serviceRows(services []api.ServiceOverview, nodes []api.NodeOverview) (rows []serviceRow) {
	var host string
	for _, n := range nodes {
		if host == "" && n.Condition == api.Healthy {
			host = n.Addr
		}
	}
	var changes map[string]change
	if r, err := v.rights(); err == nil {
		changes = v.changes(r)
	}
	bound := optionalPart(v, "host IPs", v.hostIPs)
	for _, s := range services {
		row := newServiceRow(s)
		row.Links, row.Change = addressesOf(s, host, bound[s.ID]), changes[s.Name]
		// The managers write to a job at each run, so its timestamp does not say when a user changed it.
		if row.Change.At.IsZero() && !row.IsJob() {
			row.Change.At = s.Changed
		}
		rows = append(rows, row)
	}
	return rows
}

// hostIPs returns the IP addresses to which services restrict their published ports, keyed by service ID.
func (v *visit) hostIPs(ctx context.Context) (map[string]api.HostIPs, error) {
	services, err := v.conn.ServiceList(ctx, swarm.ServiceListOptions{Filters: filters.NewArgs(filters.Arg("label", api.HostIPLabel))})
	bound := map[string]api.HostIPs{}
	for _, s := range services {
		bound[s.ID] = api.HostIPsOf(s.Spec.Labels)
	}
	return bound, err
}

// address is a URL or published port at which a service can be reached. URL is empty if a browser cannot open
// the address.
type address struct{ URL, Text string }

// addressesOf returns the URLs of a service's routes, and its published ports. host is the IP address of a node.
func addressesOf(s api.ServiceOverview, host string, bound api.HostIPs) (out []address) {
	for _, url := range s.Addresses {
		_, name, _ := strings.Cut(url, "://")
		out = append(out, address{url, name})
	}
	for _, port := range s.Ports {
		digits, protocol, _ := strings.Cut(port, "/")
		first, _, _ := strings.Cut(digits, "-") // All ports of a range have the same IP addresses.
		number, _ := strconv.ParseUint(first, 10, 16)
		text := strings.TrimSuffix(port, "/tcp")
		ips := bound.Of(protocol, uint16(number))
		if len(ips) == 0 {
			out = append(out, address{portLink(host, port), ":" + text})
		}
		for _, ip := range ips {
			a := address{Text: net.JoinHostPort(ip.String(), text)}
			if ip.IsGlobalUnicast() {
				a.URL = portLink(ip.String(), port)
			}
			out = append(out, a)
		}
	}
	return out
}

// portLink returns the URL for a published port such as 8080/tcp. It returns "" if a browser cannot open the port.
func portLink(host, port string) string {
	number, protocol, _ := strings.Cut(port, "/")
	if protocol != "tcp" || host == "" || strings.Contains(number, "-") {
		return ""
	}
	if number == "443" {
		return "https://" + strings.TrimSuffix(net.JoinHostPort(host, number), ":443")
	}
	return "http://" + net.JoinHostPort(host, number)
}
