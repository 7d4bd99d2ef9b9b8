package deploy

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// This file moves the HTTP routes of a preview environment to the preview's own hostnames. A route that could
// match a request for the original stack is left out.

// host returns the preview's hostname that corresponds to a hostname of the original stack. It returns "" for
// an IP address.
func (c *previewConverter) host(theirs string) string {
	theirs = strings.TrimSpace(theirs)
	if _, err := netip.ParseAddr(strings.Trim(theirs, "[]")); err == nil || theirs == "" {
		return ""
	}
	if rest, ok := strings.CutPrefix(theirs, "*."); ok {
		return "*." + c.name + "." + rest
	}
	return c.name + "." + theirs
}

func (c *previewConverter) routes(s *swarm.ServiceSpec) {
	c.traefikRoutes(s)
	label := s.Labels[api.HTTPLabel]
	if label == "" || label == api.HTTPTraefik {
		return
	}
	// These domains belong to the original stack.
	delete(s.Labels, api.RedirectFromLabel)
	delete(s.Labels, api.AutoDomainLabel)
	var addresses []string
	for address := range strings.SplitSeq(label, ",") {
		address = strings.TrimSpace(address)
		if api.IsAutoEntry(address) { // The managers derive the domain from the service's name, which is the preview's own.
			addresses = append(addresses, address)
			continue
		}
		end := strings.IndexAny(address+"/", "/ \t\n")
		if host := c.host(address[:end]); host != "" {
			addresses, c.hosts = append(addresses, host+address[end:]), append(c.hosts, host)
		} else if address != "" {
			c.note("service %s does not get the HTTP route %s", s.Name, address)
		}
	}
	s.Labels[api.HTTPLabel] = strings.Join(addresses, ", ")
	if len(addresses) == 0 {
		maps.DeleteFunc(s.Labels, func(l, _ string) bool { return l == api.HTTPLabel || strings.HasPrefix(l, api.HTTPLabel+".") })
	}
}

// traefikLabel is a parsed label such as traefik.http.routers.web.rule. Traefik treats all parts except the
// name as case-insensitive.
type traefikLabel struct{ protocol, kind, name, setting string }

func readTraefikLabel(label string) (l traefikLabel, ok bool) {
	parts := strings.SplitN(label, ".", 5)
	if len(parts) < 5 || !strings.EqualFold(parts[0], "traefik") {
		return l, false
	}
	l = traefikLabel{strings.ToLower(parts[1]), strings.ToLower(parts[2]), parts[3], parts[4]}
	return l, slices.Contains([]string{"http", "tcp", "udp"}, l.protocol)
}

func traefikKey(kind, name string) string { return kind + " " + strings.ToLower(name) }

func traefikNames(stack *compose.Stack) map[string]bool {
	names := map[string]bool{}
	for _, s := range stack.Services {
		for label := range s.Spec.Labels {
			if l, ok := readTraefikLabel(label); ok && l.protocol == "http" {
				names[traefikKey(l.kind, l.name)] = true
			}
		}
	}
	return names
}

// traefikName returns the preview's name for a Traefik router, service or middleware. Traefik merges
// definitions that have the same name, and would otherwise send the original stack's requests to the preview.
func (c *previewConverter) traefikName(name string) string { return c.of + "-" + c.name + "-" + name }

func (c *previewConverter) traefikRoutes(s *swarm.ServiceSpec) {
	rules, routed := map[string]string{}, false // The Traefik rules are keyed by router name.
	for _, label := range slices.Sorted(maps.Keys(s.Labels)) {
		l, ok := readTraefikLabel(label)
		routed = routed || ok && l.kind == "routers"
		if !ok || l.kind != "routers" || !strings.EqualFold(l.setting, "rule") && l.protocol != "udp" {
			continue
		}
		if rule, hosts := moveRule(s.Labels[label], c.host); l.protocol == "http" && len(hosts) > 0 {
			rules[l.name], c.hosts = rule, append(c.hosts, hosts...)
		} else {
			c.note("Traefik router %s of service %s is left out: only HTTP routers that match their hosts with Host() can be "+
				"moved to preview hostnames", l.name, s.Name)
		}
	}
	labels := map[string]string{}
	for label, value := range s.Labels {
		l, ok := readTraefikLabel(label)
		setting := strings.ToLower(l.setting)
		switch {
		case strings.EqualFold(label, "traefik.docker.network"), strings.EqualFold(label, "traefik.swarm.network"):
			if key, ok := strings.CutPrefix(value, c.of+"_"); !c.refer("network", &value) && ok && c.renamed["network "+c.stack.Name+"_"+key] != "" {
				value = c.stack.Name + "_" + key
			}
		case strings.EqualFold(label, "traefik.enable") && routed && len(rules) == 0:
			value = "false" // Otherwise Traefik would create a default router.
		case !ok:
		case l.protocol != "http", l.kind == "routers" && (rules[l.name] == "" || strings.HasPrefix(setting, "tls.domains")):
			continue
		case l.kind == "routers" && setting == "rule":
			value = rules[l.name]
		case setting == "service" || strings.HasSuffix(setting, ".service"):
			value = c.traefikReferences("services", value)
		case setting == "middlewares" || setting == "chain.middlewares":
			value = c.traefikReferences("middlewares", value)
		}
		if ok {
			label = "traefik.http." + l.kind + "." + c.traefikName(l.name) + "." + l.setting
		}
		labels[label] = value
	}
	s.Labels = labels
}

// traefikReferences takes a comma-separated list of Traefik services or middlewares, and renames the entries
// that the preview defines.
func (c *previewConverter) traefikReferences(kind, list string) string {
	names := strings.Split(list, ",")
	for i, full := range names {
		full = strings.TrimSpace(full)
		name, provider, _ := strings.Cut(full, "@")
		if c.traefik[traefikKey(kind, name)] && slices.Contains([]string{"", "docker", "swarm"}, provider) {
			names[i] = c.traefikName(full)
		}
	}
	return strings.Join(names, ",")
}

// moveRule replaces the hosts in a Traefik rule, and returns the new rule and the new hosts. It returns empty
// results if the rule cannot be parsed or could still match a request for any other host.
func moveRule(rule string, move func(host string) string) (moved string, hosts []string) {
	r := ruleMover{rest: rule, move: move}
	if !r.alternatives() || r.broken || strings.TrimSpace(r.rest) != "" {
		return "", nil
	}
	return r.out.String(), r.hosts
}

// ruleMover parses a Traefik rule and copies it with the hosts replaced. Its parsing methods report whether
// the part that they parsed matches only the new hosts.
type ruleMover struct {
	rest    string
	out     strings.Builder
	move    func(string) string
	hosts   []string
	negated bool
	broken  bool
}

func (r *ruleMover) copy(n int) {
	r.out.WriteString(r.rest[:n])
	r.rest = r.rest[n:]
}

// take copies the given token to the output if the token comes next in the rule, and reports whether it did.
func (r *ruleMover) take(token string) bool {
	r.copy(len(r.rest) - len(strings.TrimLeft(r.rest, " \t\r\n")))
	next := strings.HasPrefix(r.rest, token)
	if next {
		r.copy(len(token))
	}
	return next
}

func (r *ruleMover) alternatives() bool {
	all := r.conditions()
	for r.take("||") {
		all = r.conditions() && all
	}
	return all
}

func (r *ruleMover) conditions() bool {
	one := r.condition()
	for r.take("&&") {
		one = r.condition() || one
	}
	return one
}

func (r *ruleMover) condition() (confined bool) {
	switch {
	case r.take("!"):
		r.negated = !r.negated
		r.condition()
		r.negated = !r.negated
		return false
	case r.take("("):
		confined = r.alternatives()
	default:
		confined = r.matcher()
	}
	r.broken = !r.take(")") || r.broken
	return confined
}

// matcher parses a matcher of a Traefik rule, such as Host(...), up to its closing parenthesis.
func (r *ruleMover) matcher() (confined bool) {
	name, _, ok := strings.Cut(r.rest, "(")
	r.broken = r.broken || !ok
	if !ok {
		return false
	}
	r.copy(len(name) + 1)
	name = strings.TrimSpace(name)
	confined = strings.EqualFold(name, "Host") || strings.EqualFold(name, "HostHeader")
	for more := true; more; more = r.take(",") {
		quote := "`"
		if !r.take(quote) {
			quote = `"`
			r.broken = !r.take(quote) || r.broken
		}
		value, rest, ok := strings.Cut(r.rest, quote)
		if confined {
			value = r.move(value)
			r.broken = r.broken || value == ""
			if !r.negated {
				r.hosts = append(r.hosts, value)
			}
		}
		r.out.WriteString(value + quote)
		r.rest, r.broken = rest, r.broken || !ok
	}
	return confined
}
