package route

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Compiler compiles routing tables, and parses only the labels that have changed since the previous table.
// The routes of an unchanged service remain the same objects, unless they refer to other services. A Compiler
// is not safe for concurrent use.
type Compiler struct{ last map[string]*parsed }

// NewCompiler returns a Compiler.
func NewCompiler() *Compiler { return &Compiler{} }

// parsed holds the routes, routers and middlewares that were parsed from one service's labels.
type parsed struct {
	service     Service
	name        string // the service's name, normalized as Traefik does
	targets     map[string]*target
	middlewares map[string]*definition
	routers     []*router // the routers that refer to definitions in other services
	routes      []*Route
	problems    []Problem
}

// parseLabels reads a service's labels.
func parseLabels(s Service) *parsed {
	s.Labels = maps.Clone(s.Labels)
	p := &parsed{service: s, name: flat(s.Name), targets: map[string]*target{}, middlewares: map[string]*definition{}}
	p.routes, p.problems = readShoal(&p.service)
	readTraefik(&p.service, p)
	p.setDefiner()
	p.setLogin()

	told := map[string]bool{}
	p.routers = slices.DeleteFunc(p.routers, func(r *router) bool {
		route, problem := r.link(p, nil)
		if route != nil {
			p.routes = append(p.routes, route)
		}
		if problem != nil && !told[problem.Label] {
			told[problem.Label] = true
			problem.router = true
			p.problems = append(p.problems, *problem)
		}
		return route != nil || problem != nil
	})
	for _, d := range p.middlewares {
		if d.broken != "" && !told[d.label] {
			p.problems = append(p.problems, Problem{Label: d.label, Ignored: true, Text: d.broken})
		}
	}
	for i := range p.problems {
		p.problems[i].Service = s.Name
	}
	return p
}

// setDefiner records in each route and authentication server which service's labels define it.
func (p *parsed) setDefiner() {
	set := func(list []Middleware) {
		for _, m := range list {
			if m.ForwardAuth != nil {
				m.ForwardAuth.by = &p.service
			}
		}
	}
	for _, r := range p.routes {
		r.by = &p.service
		set(r.Middleware)
	}
	for _, r := range p.routers {
		r.route.by = &p.service
	}
	for _, d := range p.middlewares {
		set(d.list)
	}
}

// Compile builds the reverse proxy's routing table from the services' labels. Unlike the package-level
// Compile function, it reuses the parsed labels of unchanged services.
func (c *Compiler) Compile(services []Service) (*Table, []Problem) {
	present := make(map[string]*parsed, len(services))
	all := make([]*parsed, 0, len(services))
	for _, s := range services {
		p := c.last[s.ID]
		if p == nil || !p.service.Equal(&s) {
			p = parseLabels(s)
		}
		if s.ID != "" {
			present[s.ID] = p
		}
		all = append(all, p)
	}
	c.last = present
	slices.SortFunc(all, func(a, b *parsed) int {
		return cmp.Or(strings.Compare(a.service.Name, b.service.Name), strings.Compare(a.service.ID, b.service.ID))
	})

	var others *shared
	var problems []Problem
	var served, waiting []*Route
	for _, p := range all {
		routes, found := p.routes, p.problems
		for _, r := range p.routers {
			if others == nil {
				others = share(all)
			}
			route, problem := r.link(p, others)
			if route != nil {
				routes = append(slices.Clip(routes), route)
			} else {
				waiting = append(waiting, &r.route)
			}
			if problem != nil {
				problem.Service, problem.router = p.service.Name, true
				found = append(slices.Clip(found), *problem)
			}
		}
		problems = append(problems, found...)
		if slices.ContainsFunc(found, func(p Problem) bool { return !p.Ignored && !p.router }) {
			waiting = append(waiting, routes...)
			continue
		}
		served = append(served, routes...)
	}
	slices.SortStableFunc(served, compareRoutes)
	served = merge(served)
	problems = append(problems, conflicts(served)...)
	problems = append(problems, missingAuthServers(served, all)...)
	if others != nil {
		problems = append(problems, others.clashes()...)
	}
	slices.SortFunc(problems, func(a, b Problem) int {
		return cmp.Or(strings.Compare(a.Service, b.Service), strings.Compare(a.Label, b.Label), strings.Compare(a.Text, b.Text))
	})
	return newTable(served, waiting), slices.Compact(problems)
}

// conflicts reports a problem to each of two services whose routes match the same requests with the same
// priority. The routes must be sorted. The first of the conflicting routes gets the requests.
func conflicts(routes []*Route) []Problem {
	type request struct {
		text     string
		priority int
		secure   bool
	}
	first := map[request]*Route{}
	told := map[[2]*Service]bool{}
	var problems []Problem
	tell := func(r, other *Route, text string) {
		with := fmt.Sprintf(" with priority %d", r.Priority)
		if r.origin == hostLabel {
			with = ""
		}
		problems = append(problems, Problem{Service: r.by.Name, Label: r.origin, Rival: other.by.Name, Text: fmt.Sprintf(
			"service %s also answers %s%s: choose another host or path for one of the two services", other.by.Name, short(text), with)})
	}
	for _, r := range routes {
		for _, text := range r.claims {
			for _, secure := range []bool{false, true} {
				if !r.claimsPort(secure) {
					continue
				}
				key := request{text, r.Priority, secure}
				winner, taken := first[key]
				if !taken {
					first[key] = r
					continue
				}
				if pair := [2]*Service{winner.by, r.by}; winner.by != r.by && !told[pair] {
					told[pair] = true
					tell(winner, r, text)
					tell(r, winner, text)
				}
			}
		}
	}
	return problems
}
