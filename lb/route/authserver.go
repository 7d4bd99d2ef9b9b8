package route

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Names looks up services by the DNS names that containers use to reach each other.
type Names struct {
	full   map[string]*Service
	parts  map[string][]*Service // services keyed by each suffix of their name that follows an underscore
	stacks stacks
}

// NewNames returns a name index of the services whose labels define HTTP routes.
func NewNames(services []Service) Names {
	n := Names{map[string]*Service{}, map[string][]*Service{}, stacks{}}
	for i := range services {
		s := &services[i]
		n.stacks[flat(s.home())] = true
		if !Routed(s.Labels) {
			continue
		}
		name := strings.ToLower(s.Name)
		n.full[name] = s
		for i := range len(name) {
			if name[i] == '_' {
				n.parts[name[i+1:]] = append(n.parts[name[i+1:]], s)
			}
		}
	}
	return n
}

// AuthServer is the result of resolving the URL of an authentication server. The zero value means that no
// server was found, in which case the route refuses all requests.
type AuthServer struct {
	ID      string // the ID of the service that acts as the authentication server
	Outside bool   // true if the server is outside the cluster
	// Withheld is the name of a service in another stack that the authentication server's URL would resolve
	// to if the route's service were allowed to use it. Named is set if the URL cannot refer to any other
	// service.
	Withheld string
	Named    bool
}

// Server resolves the authentication server of a route. The URL is interpreted from the point of view of the
// service whose labels contain it. Within the same stack, a service name needs no stack prefix. A service in
// another stack needs its prefix only if the name would be ambiguous.
func (n Names) Server(r *Route, a *ForwardAuth) AuthServer {
	u, err := url.Parse(a.Address)
	if err != nil {
		return AuthServer{} // This should not happen, because the URL was validated when the label was parsed.
	}
	host := strings.ToLower(strings.TrimPrefix(u.Hostname(), "tasks."))
	if strings.ContainsAny(host, ".:") {
		return AuthServer{Outside: true}
	}
	user := cmp.Or(r.by, &Service{})
	by := cmp.Or(a.by, user)
	found, withheld := n.find(by, host)
	switch {
	case found == nil && withheld == nil:
		return AuthServer{}
	case found != nil && mayUse(user, found):
		return AuthServer{ID: found.ID}
	}
	withheld = cmp.Or(found, withheld)
	return AuthServer{Withheld: withheld.Name, Named: n.full[host] == withheld}
}

// MayBeTask reports whether an authentication server URL that appears to be outside the cluster is allowed to
// resolve to a task. That can happen with an IP address, or with an external domain that resolves to a task's
// IP address. A service that may not use the authentication servers of other stacks must not be able to reach
// them this way.
func (a *ForwardAuth) MayBeTask(r *Route) bool {
	return cmp.Or(a.by, r.by, &Service{}).Scope.Allows(api.UseAuthServer, "")
}

// find returns the service that a host name refers to when the name appears in the labels of another service
// (the "by" parameter). If no service is found, withheld may be a service with that name that the referring
// service cannot see or is not allowed to use.
func (n Names) find(by *Service, host string) (found, withheld *Service) {
	try := func(s *Service, name string) bool {
		if s == nil {
			return false
		}
		if mayUse(by, s) && n.stacks.canReferTo(by, s, name) {
			found = s
			return true
		}
		withheld = cmp.Or(withheld, s)
		return false
	}
	if s := n.full[strings.ToLower(by.home())+"_"+host]; s != nil && s.home() == by.home() {
		return s, nil
	}
	name := strings.ToLower(by.Name)
	for i := len(name) - 1; i > 0; i-- {
		if name[i] == '_' && try(n.full[name[:i+1]+host], name[:i+1]+host) {
			return found, nil
		}
	}
	if try(n.full[host], host) {
		return found, nil
	}
	several := 0
	for _, s := range n.parts[host] {
		if try(s, host) {
			several++
		}
	}
	if several > 1 {
		return nil, nil
	}
	return found, withheld
}

// missingAuthServers returns a problem for each route whose authentication server cannot be found.
func missingAuthServers(routes []*Route, all []*parsed) (problems []Problem) {
	names := sync.OnceValue(func() Names { // Build the name index lazily, because few clusters need it.
		services := make([]Service, len(all))
		for i, p := range all {
			services[i] = p.service
		}
		return NewNames(services)
	})
	for _, r := range routes {
		for _, m := range r.Middleware {
			if m.ForwardAuth == nil {
				continue
			}
			if s := names().Server(r, m.ForwardAuth); s.ID == "" && !s.Outside {
				problems = append(problems, Problem{Service: r.by.Name, Label: m.ForwardAuth.label(m.Name), Ignored: true, Text: s.problem(m, r.by)})
			}
		}
	}
	return problems
}

// problem returns the message that explains why a route refuses all requests when its authentication server
// is unavailable.
func (s AuthServer) problem(m Middleware, of *Service) string {
	address := m.ForwardAuth.Address
	if by := m.ForwardAuth.by; by != nil && !of.Scope.Owns(by.home()) {
		// Show the middleware's name instead, because the URL belongs to another stack and may contain a secret.
		address = "of middleware " + m.Name
	}
	switch {
	case s.Withheld == "":
		return fmt.Sprintf("all requests are refused until a service exists for the authentication server %s and has HTTP routes "+
			"itself, because nodes cannot reach services without routes; "+
			"for a server outside the cluster, use its fully qualified domain name", address)
	case of.Scope == nil:
		return fmt.Sprintf("all requests are refused, because the authentication server %s may refer to service %s of another "+
			"stack: use the service's full name, which must begin with the name of its stack", address, s.Withheld)
	}
	return fmt.Sprintf("all requests are refused, because the authentication server %s resolves to service %s of another stack: "+
		"an administrator can allow it with --allow %s:%[2]s", address, s.Withheld, api.UseAuthServer)
}
