package route

import (
	"reflect"
	"slices"
	"strings"
)

// shared resolves the Traefik services and middlewares that one service defines and other services refer to.
// A name refers to a definition in the same stack first. Definitions in other stacks are used only if the
// same stack has none with that name.
type shared struct {
	all                  []*parsed // sorted by service name
	stacks               stacks
	targets, middlewares *definers // nil until a router needs to look up a definition
}

// definers indexes the services that define a Traefik service or a middleware, by the name of the definition.
type definers struct {
	stacks  stacks
	targets bool // true if the definitions are Traefik services, and false if they are middlewares
	byName  map[string][]*parsed
	answers map[question]*answer
	// byStack is set if the result of a lookup in other stacks depends on the stack of the service that asks.
	byStack bool
}

type question struct {
	name, stack string
	// scope is the access control scope of the service that looks up a Traefik service or middleware in other
	// stacks. It is "" for a lookup in the service's own stack.
	scope string
}

// answer is the cached result of a name lookup. It holds the services whose definitions apply.
type answer struct {
	by []*parsed
	// withheld is a service that defines the name, but whose definition the requesting service may not use.
	withheld *Service

	merged *definition // the combined definition, if the name is that of a middleware
	rivals []*parsed   // the services that define the middleware in conflicting ways
}

func share(all []*parsed) *shared { return &shared{all: all, stacks: stacksOf(all)} }

func (s *shared) newDefiners(targets bool) *definers {
	return &definers{stacks: s.stacks, targets: targets, byName: map[string][]*parsed{}, answers: map[question]*answer{}}
}

func (d *definers) add(name string, p *parsed) {
	d.byName[name] = append(d.byName[name], p)
	d.byStack = d.byStack || p.service.Scope != nil && len(p.service.Scope.Stacks) > 0
	key := question{name: name, stack: p.service.home()}
	a := d.answers[key]
	if a == nil {
		a = &answer{}
		d.answers[key] = a
	}
	a.by = append(a.by, p)
}

// find returns the services that define a name, from the point of view of the given service.
func (d *definers) find(user *Service, name string) *answer {
	if a := d.answers[question{name: name, stack: user.home()}]; a != nil {
		return a
	}
	key := question{name: name, scope: "any"}
	if d.byStack {
		key.stack = user.home()
	}
	if s := user.Scope; s != nil {
		key.scope = strings.Join(s.Allow, " ") + "\n" + strings.Join(s.Stacks, " ")
	}
	a := d.answers[key]
	if a != nil {
		return a
	}
	a = &answer{}
	d.answers[key] = a
	var named []*parsed
	for _, p := range d.byName[name] {
		switch of := &p.service; {
		case d.targets && !mayUse(user, of) || !d.stacks.canReferTo(user, of, name):
			if a.withheld == nil || d.stacks.own(name, of.home()) {
				a.withheld = of
			}
		case of.Scope == nil:
			a.by = append(a.by, p)
		default:
			named = append(named, p)
		}
	}
	if a.by == nil {
		a.by = named
	}
	return a
}

// target resolves the name of a Traefik service for a router of the given service. If several services define
// the name, the first one wins. If none is found, withheld may be a service that defines the name but that
// the given service may not use.
func (s *shared) target(user *Service, name string) (t *target, withheld *Service) {
	if s.targets == nil {
		s.targets = s.newDefiners(true)
		for _, p := range s.all {
			for name := range p.targets {
				s.targets.add(name, p)
			}
		}
		for _, p := range s.all { // A service without Traefik service labels implicitly defines a Traefik service with its own name.
			if len(p.targets) == 0 {
				s.targets.add(p.name, p)
			}
		}
	}
	a := s.targets.find(user, name)
	if len(a.by) == 0 {
		return nil, a.withheld
	}
	if t := a.by[0].targets[name]; t != nil {
		return t, nil
	}
	return newTarget(&a.by[0].service), nil
}

// middleware resolves the name of a middleware that a service uses but does not define itself. It also
// returns the service that defines the middleware. If several services define it, their definitions must be
// identical, because the less restrictive one may be a mistake.
func (s *shared) middleware(user *Service, name string) (d *definition, by *parsed, withheld *Service) {
	if s.middlewares == nil {
		s.middlewares = s.newDefiners(false)
		for _, p := range s.all {
			for name := range p.middlewares {
				s.middlewares.add(name, p)
			}
		}
	}
	a := s.middlewares.find(user, name)
	if len(a.by) == 0 {
		return nil, nil, a.withheld
	}
	if a.merged == nil {
		a.merge(name)
	}
	return a.merged, a.by[0], nil
}

func (a *answer) merge(name string) {
	first := a.by[0]
	a.merged = first.middlewares[name]
	i := slices.IndexFunc(a.by, func(p *parsed) bool { return !a.merged.same(p.middlewares[name]) })
	if i < 0 {
		return
	}
	a.rivals = append([]*parsed{first}, a.by[i:]...)
	a.merged = &definition{
		label:  a.merged.label,
		broken: "service " + a.by[i].service.Name + " defines the same middleware differently: rename one of the two middlewares",
	}
}

// same reports whether two middleware definitions are identical.
func (d *definition) same(o *definition) bool {
	return d == o || d.broken == o.broken && slices.Equal(d.chain, o.chain) && slices.EqualFunc(d.list, o.list, Middleware.same)
}

// same reports whether two middlewares behave identically, regardless of which service defines them.
func (m Middleware) same(o Middleware) bool {
	if m.ForwardAuth != nil && o.ForwardAuth != nil {
		a, b := *m.ForwardAuth, *o.ForwardAuth
		a.by, b.by = nil, nil
		m.ForwardAuth, o.ForwardAuth = &a, &b
	}
	return reflect.DeepEqual(m, o)
}

// clashes reports a problem to each of the services that define the same middleware differently, if another
// service uses that middleware.
func (s *shared) clashes() []Problem {
	if s.middlewares == nil {
		return nil
	}
	var problems []Problem
	for key, a := range s.middlewares.answers {
		for i, p := range a.rivals {
			other := a.rivals[0]
			if i == 0 {
				other = a.rivals[1]
			}
			problems = append(problems, Problem{
				Service: p.service.Name, Label: p.middlewares[key.name].label,
				Text: "service " + other.service.Name + " defines middleware " + key.name + " differently, and other services use " +
					"it: rename one of the two middlewares",
			})
		}
	}
	return problems
}
