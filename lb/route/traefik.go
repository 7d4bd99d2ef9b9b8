package route

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// readTraefik reads a service's labels for Traefik into p.
func readTraefik(s *Service, p *parsed) {
	all := traefikLabels(s.Labels)
	if len(all) == 0 {
		return
	}
	for _, l := range all {
		if err := checkCharacters(l.name); err != nil {
			p.problems = append(p.problems, Problem{Label: l.name, Text: "invalid label name: " + err.Error()})
			return
		}
	}
	enabled := true
	if l, ok := all["enable"]; ok {
		var err error
		if enabled, err = parse.BasicBool(strings.TrimSpace(l.value)); err != nil {
			p.problems = append(p.problems, Problem{Label: l.name, Text: fmt.Sprintf("%q is neither true nor false", l.value)})
			return
		}
	}
	if !enabled {
		return
	}
	p.problems = append(p.problems, foreignLabels(all)...)

	services := all.below("http.services")
	for _, name := range slices.Sorted(maps.Keys(services)) {
		t, problems := readTarget(s, services[name])
		t.name = name
		p.targets[name] = t
		p.problems = append(p.problems, problems...)
	}
	middlewares := all.below("http.middlewares")
	for _, name := range slices.Sorted(maps.Keys(middlewares)) {
		d, notes := readMiddleware(name, middlewares[name])
		p.middlewares[name] = d
		p.problems = append(p.problems, notes...)
	}
	routers := all.below("http.routers")
	for _, name := range slices.Sorted(maps.Keys(routers)) {
		if r := readRouter(s, p, name, routers[name]); r != nil {
			p.routers = append(p.routers, r)
		}
	}
	other := len(all.under("tcp"))+len(all.under("udp")) > 0 && len(p.targets)+len(middlewares) == 0
	if l, ok := all["enable"]; ok && len(routers) == 0 && s.Labels[hostLabel] == "" && len(p.targets) < 2 && !other {
		if r := readRouter(s, p, normalize(s.Name), section{"": l}); r != nil {
			p.routers = append(p.routers, r)
		}
	}
}
