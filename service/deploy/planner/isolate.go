package planner

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// anticipateIsolation changes the specs for an isolated copy as the leader would. Otherwise each plan would differ from the
// running services, and run their jobs again.
func (p *planner) anticipateIsolation() error {
	var running []map[string]string
	for _, s := range p.had {
		running = append(running, s.Spec.Labels)
	}
	stack := isolation.OfServices(running)
	if stack == nil {
		return nil
	}
	isOwn := func(name string) bool {
		return slices.ContainsFunc(p.stack.Networks, func(n compose.Network) bool { return n.Name == name })
	}
	isChanged := false
	for i := range p.stack.Services {
		if spec := &p.stack.Services[i].Spec; spec.Labels[api.IsolationLabel] == "" {
			if _, err := isolation.Isolate(spec, stack.Allowed, isOwn); err != nil {
				return err
			}
			isChanged = true
		}
	}
	if text := isolation.Describe(p.stack.Name, stack.Allowed); isChanged && text != "" {
		p.warnOfFiles(text)
	}
	return nil
}
