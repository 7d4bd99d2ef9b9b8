package api

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// HTTPLabel is the label that gives a service routes in the built-in reverse proxy. Labels with this prefix
// configure the routes further. Package lb/route reads all these labels, as well as Traefik labels.
const HTTPLabel = SettingPrefix + "http"

// StripAuthLabel prevents the password of a password-protected route from being forwarded to the service's tasks.
const StripAuthLabel = HTTPLabel + ".strip-auth"

// HTTPGuardLabels returns the labels that give a service's routes a login or a list of allowed addresses.
func HTTPGuardLabels() []string {
	return []string{HTTPLabel + ".allow", HTTPLabel + ".auth", HTTPLabel + ".forward-auth", LoginLabel}
}

const (
	traefikPrefix  = "traefik."
	traefikEnable  = "traefik.enable"
	traefikHTTP    = "traefik.http."
	traefikRouters = "traefik.http.routers."
)

// ConcernsHTTP reports whether a label configures routes in the built-in reverse proxy. Traefik labels are
// matched case-insensitively, as Traefik does.
func ConcernsHTTP(label string) bool {
	return label == HTTPLabel || strings.HasPrefix(label, HTTPLabel+".") || hasPrefixFold(label, traefikPrefix)
}

// HTTPTraefik is the value of HTTPLabel that makes the built-in reverse proxy use a service's Traefik labels.
// Managers add it if the cluster is configured to read Traefik labels; see Cluster.TraefikLabels. Clients see
// the value only if a user set it.
const HTTPTraefik = "traefik"

// RoutesHTTP reports whether a service's labels request routes in the built-in reverse proxy.
func RoutesHTTP(labels map[string]string) bool {
	switch labels[HTTPLabel] {
	case "":
		return false
	case HTTPTraefik:
		return TraefikRoutes(labels)
	}
	return true
}

// TraefikRoutes reports whether the labels define Traefik routes.
func TraefikRoutes(labels map[string]string) bool {
	routed, _ := forTraefik(labels)
	return routed
}

// ForTraefik reports whether labels are meant for Traefik: they define routes, or they define something that
// other labels refer to.
func ForTraefik(labels map[string]string) bool {
	routed, defines := forTraefik(labels)
	return routed || defines
}

func forTraefik(labels map[string]string) (routed, defines bool) {
	for l, v := range labels {
		switch {
		case strings.EqualFold(l, traefikEnable):
			on, err := parse.BasicBool(strings.TrimSpace(v))
			if err != nil || !on {
				return false, false
			}
			routed = true
		case hasPrefixFold(l, traefikRouters):
			routed = true
		case hasPrefixFold(l, traefikHTTP):
			defines = true
		}
	}
	return routed, defines
}

// HTTPLabels returns the labels that configure the built-in reverse proxy: either shoal's own labels or the
// Traefik labels.
func HTTPLabels(labels map[string]string) map[string]string {
	traefik := labels[HTTPLabel] == HTTPTraefik
	if traefik && !ForTraefik(labels) {
		return nil
	}
	var out map[string]string
	for l, v := range labels {
		if !ConcernsHTTP(l) || traefik == (l == HTTPLabel) && traefik || !traefik && hasPrefixFold(l, traefikPrefix) {
			continue
		}
		if out == nil {
			out = map[string]string{}
		}
		out[l] = v
	}
	return out
}

// RunsTraefik reports whether a service runs the Traefik image. If so, Traefik labels are meant for that
// service, regardless of how it gets its ports.
func RunsTraefik(spec *swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return false
	}
	name, _, _ := strings.Cut(c.Image, "@")
	name = name[strings.LastIndexByte(name, '/')+1:]
	name, _, _ = strings.Cut(name, ":")
	return name == "traefik"
}

// OwnRouter returns a message that explains that the built-in reverse proxy is off while a service publishes
// port 80 or 443, and how to switch to the built-in reverse proxy.
func OwnRouter(service string, port uint16) string {
	return fmt.Sprintf("service %s publishes port %d itself, so the built-in reverse proxy does not serve any routes: "+
		"to switch over, remove that service, then redeploy the services that have Traefik labels", service, port)
}

// HTTPPorts returns the ports on which a service's tasks answer HTTP requests, if the service's labels specify them.
func HTTPPorts(labels map[string]string) (out []uint16) {
	if !RoutesHTTP(labels) {
		return nil
	}
	for l, v := range labels {
		low := strings.ToLower(l)
		if low != HTTPLabel+".port" && !(strings.HasPrefix(low, traefikHTTP+"services.") && strings.HasSuffix(low, ".loadbalancer.server.port")) {
			continue
		}
		if n, err := strconv.ParseUint(strings.TrimSpace(v), 10, 16); err == nil && n > 0 {
			out = append(out, uint16(n))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// HTTPRoute is a service's route in the built-in reverse proxy, as shown to clients.
type HTTPRoute struct {
	Service string
	// Name is the service's name, or the router name from the Traefik label. For an entry that reports a
	// problem, it is the label with the problem.
	Name         string
	Rule         string             // Rule is in Traefik's syntax. It is "" if the rule cannot be parsed.
	Priority     int                // If several routes match a request, the route with the highest Priority is used.
	HTTP, HTTPS  bool               // HTTP and HTTPS say whether the route is served on port 80 and on port 443.
	Tasks        int                // Tasks is the number of tasks that serve the route.
	Port         uint16             `json:",omitempty"` // Port is the port on which the tasks answer, or 0 if it is unknown.
	Certificates []RouteCertificate `json:",omitempty"`
	Problem      string             `json:",omitempty"`
	// Reason is set if Problem says that the service's tasks do not serve the route.
	Reason *Reason `json:",omitempty"`
	// Maintenance is set while the reverse proxy answers in place of the tasks.
	Maintenance *HTTPMaintenance `json:",omitempty"`
	// APIPin is set for the console's domain while it serves the API. It identifies the key of the managers for the
	// server name APIServerName, in the format of curl's --pinnedpubkey.
	APIPin string `json:",omitempty"`
}

// RouteCertificate is the TLS certificate for one of a route's domains.
type RouteCertificate struct {
	Host   string
	Source string // Source is where the certificate comes from: "authority", "cluster" or "secret".
	Until  time.Time
	// Problem explains why this is not the certificate that the route requests.
	Problem string `json:",omitempty"`
	// Wildcard is the name of the wildcard certificate that Host shares with other hosts, such as *.example.com.
	Wildcard string `json:",omitempty"`
	// DNS is set if the certificate is ordered with a DNS challenge.
	DNS DNSMethod `json:",omitempty"`
}
