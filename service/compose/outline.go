package compose

import (
	"maps"
	"slices"
)

// ServiceOutline is what commands on a deployed project need to know about a service of the Compose files.
type ServiceOutline struct {
	// Key is the service's name as written.
	Key string
	// Enabled is false if none of the service's profiles is enabled.
	Enabled  bool
	Profiles []string
	After    []Dependency
	Image    string
	HasBuild bool
	Pull     Pull
}

// Outline returns all services of the project, sorted by name. Unlike Stack, it reads no files and runs no commands.
func (p *Project) Outline() []ServiceOutline {
	all := p.model.AllServices()
	var outline []ServiceOutline
	for _, key := range slices.Sorted(maps.Keys(all)) {
		s := all[key]
		_, enabled := p.model.Services[key]
		o := ServiceOutline{Key: key, Enabled: enabled, Profiles: s.Profiles, Image: s.Image, HasBuild: s.Build != nil, Pull: pullPolicy(s.PullPolicy)}
		for _, name := range slices.Sorted(maps.Keys(s.DependsOn)) {
			o.After = append(o.After, Dependency{Key: name, Condition: Condition(s.DependsOn[name].Condition), Restart: s.DependsOn[name].Restart})
		}
		for _, ref := range slices.Concat(namespaceReferences(s), volumeReferences(s)) {
			o.After = append(o.After, Dependency{Key: ref.key, Condition: Started})
		}
		outline = append(outline, o)
	}
	return outline
}

// Environment returns the variables that the Compose files are interpolated with.
func (p *Project) Environment() map[string]string { return maps.Clone(p.env) }
