package route

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// maxChain limits how many middlewares a router may have, and how deeply middleware chains may be nested.
const maxChain = 64

// link resolves a Traefik router's references to middlewares and services. It returns the resulting route, or
// the problem that prevents the route. If the router needs definitions from other services and the "others"
// parameter is nil, both results are nil.
func (rt *router) link(p *parsed, others *shared) (*Route, *Problem) {
	r := rt.route
	t, problem := rt.findTarget(p, others)
	if t == nil {
		return nil, problem
	}
	t.apply(&r)
	l := linker{of: p, others: others, label: rt.middlewares}
	if !l.add(rt.chain, p, 0) {
		return nil, l.problem
	}
	r.Middleware, r.uses, r.noTasks = l.list, l.uses, rt.redirects
	if rt.redirects && !slices.ContainsFunc(l.list, func(m Middleware) bool { return m.RedirectRegex != nil || m.RedirectScheme != nil }) {
		return nil, &Problem{Label: rt.service, Ignored: true, Text: "the router is ignored because its service noop@internal " +
			"serves no requests: give the router a middleware that redirects, or another service"}
	}
	return &r, nil
}

func (rt *router) findTarget(p *parsed, others *shared) (*target, *Problem) {
	switch t := p.targets[rt.target]; {
	case t != nil:
		return t, nil
	case rt.redirects, len(p.targets) == 0 && (rt.target == "" || rt.target == p.name):
		return newTarget(&p.service), nil
	case rt.target == "":
		return p.targets[firstKey(p.targets)], nil
	case others == nil:
		return nil, nil
	}
	t, withheld := others.target(&p.service, rt.target)
	if t != nil {
		return t, nil
	}
	if withheld != nil {
		return nil, others.withheldTarget(&p.service, withheld, rt)
	}
	text := "no service defines the Traefik service " + rt.target + ", so the router is inactive until it is defined"
	if near := nearest.Word(rt.target, slices.Sorted(maps.Keys(p.targets))); near != "" {
		text += "; did you mean " + near + "?"
	} else if len(p.targets) > 0 {
		text += "; to route to this service, write " + rt.service + "=" + firstKey(p.targets)
	} else {
		text += "; to route to this service, add traefik.http.services." + rt.target + ".loadbalancer.server.port=8080, using the service's actual port"
	}
	return nil, &Problem{Label: rt.service, Text: text, Ignored: true}
}

// linker resolves and collects the middlewares of a router.
type linker struct {
	of      *parsed // the service that defines the router
	others  *shared
	label   string // the name of the label that lists the router's middlewares
	list    []Middleware
	uses    []string // the IDs of other services that define some of the middlewares
	steps   int
	problem *Problem
}

// add resolves middleware names from the point of view of the given service, and adds the middlewares. It
// returns false if a middleware cannot be resolved or used, in which case the route must not be served.
func (l *linker) add(names []string, user *parsed, depth int) bool {
	for _, name := range names {
		if l.steps++; l.steps > maxChain || depth > maxChain {
			l.problem = &Problem{Label: l.label, Text: "the router has more than 64 middlewares, or a middleware chain that " +
				"contains itself: remove some middlewares"}
			return false
		}
		by, d := user, user.middlewares[name]
		if d == nil {
			if l.others == nil {
				return false
			}
			var withheld *Service
			if d, by, withheld = l.others.middleware(&user.service, name); d == nil {
				l.problem = l.missing(name, user, withheld)
				return false
			}
		}
		if by != l.of && !slices.Contains(l.uses, by.service.ID) {
			l.uses = append(l.uses, by.service.ID)
		}
		if d.broken != "" {
			l.problem = l.broken(name, d, by)
			return false
		}
		if header := d.secretHeader(); header != "" && !l.of.service.Scope.Owns(by.service.home()) {
			l.problem = &Problem{Label: l.label, Ignored: true, Withheld: by.service.ID, Text: fmt.Sprintf(
				"middleware %s of service %s sets the header %s, which may be a secret of another stack: "+
					"define your own middleware under another name", name, by.service.Name, header)}
			return false
		}
		if d.chain != nil && !l.add(d.chain, by, depth+1) {
			return false
		}
		l.list = append(l.list, d.list...)
	}
	return true
}

// secretHeader returns the name of a request header that a middleware adds and that may contain a secret of
// the middleware's stack. It returns "" if there is none. Headers that describe how a request arrived, such
// as X-Forwarded-*, are not secret.
func (d *definition) secretHeader() string {
	for _, m := range d.list {
		if m.Headers == nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(m.Headers.Request)) {
			if m.Headers.Request[name] != "" && !strings.HasPrefix(name, "X-Forwarded-") &&
				!slices.Contains([]string{"Host", "X-Real-Ip", "X-Scheme", "X-Script-Name"}, name) {
				return name
			}
		}
	}
	return ""
}

func (l *linker) broken(name string, d *definition, by *parsed) *Problem {
	switch {
	case by == l.of:
		return &Problem{Label: d.label, Text: d.broken}
	// Omit the error details, because they may contain a value from another stack.
	case !l.of.service.Scope.Owns(by.service.home()):
		return &Problem{Label: l.label, Text: "middleware " + name + " of another stack does not work: define your own middleware under another name"}
	}
	return &Problem{Label: l.label, Text: "middleware " + name + " of another service, label " + d.label + ": " + d.broken}
}

func (l *linker) missing(name string, user *parsed, withheld *Service) *Problem {
	if withheld != nil {
		return &Problem{
			Label:    l.label,
			Ignored:  true,
			Withheld: withheld.ID,
			Text:     "middleware " + name + " of service " + withheld.Name + withheldText(withheld, name),
		}
	}
	text := "no service defines middleware " + name + ", so the router is inactive until it is defined"
	var known []string
	for other, by := range l.others.middlewares.byName {
		if slices.ContainsFunc(by, func(p *parsed) bool { return l.others.stacks.canReferTo(&user.service, &p.service, other) }) {
			known = append(known, other)
		}
	}
	slices.Sort(known)
	if near := nearest.Word(name, known); near != "" {
		text += "; did you mean " + near + "?"
	}
	return &Problem{Label: l.label, Text: text, Ignored: true}
}

// withheldText returns the part of a message that explains why other stacks cannot use a name that a service defines.
func withheldText(s *Service, name string) string {
	return fmt.Sprintf(
		" is only for its own stack: other stacks can use only names that begin with the defining stack's name, such as %s-%s",
		flat(s.home()),
		name,
	)
}

// withheldTarget returns the problem for a router that refers to a Traefik service that it is not allowed to use.
func (s *shared) withheldTarget(user, withheld *Service, rt *router) *Problem {
	p := &Problem{Label: rt.service, Ignored: true, Withheld: withheld.ID}
	if mayUse(user, withheld) {
		p.Text = rt.target + " of service " + withheld.Name + withheldText(withheld, rt.target)
		return p
	}
	p.Text = fmt.Sprintf(
		"the router is inactive until a service of its own stack defines %s, because service %s belongs to another stack",
		rt.target,
		withheld.Name,
	)
	p.Named = s.stacks.own(rt.target, withheld.home())
	return p
}

func firstKey[V any](m map[string]V) string {
	if len(m) == 0 {
		return ""
	}
	return slices.Min(slices.Collect(maps.Keys(m)))
}

func compareRoutes(a, b *Route) int {
	return cmp.Or(
		cmp.Compare(b.Priority, a.Priority),
		cmp.Compare(wildcards(a), wildcards(b)), // An exact host name takes precedence over a wildcard.
		cmp.Compare(len(b.Rule), len(a.Rule)),
		strings.Compare(a.Rule, b.Rule),
	)
}

func wildcards(r *Route) int {
	if strings.Contains(r.Rule, "Host(`*.") {
		return 1
	}
	return 0
}
