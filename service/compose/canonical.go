package compose

import (
	"cmp"
	"maps"

	"github.com/compose-spec/compose-go/v2/types"
)

// Canonical returns the project with some of its services in the form that docker compose config prints: merged, with the
// variables of env files, and with the names that its objects have in the cluster. It has only the objects that these
// services use, and none of the data of secrets.
func (p *Project) Canonical(stack string, services []ServiceOutline) (map[string]any, error) {
	model, all := *p.model, p.model.AllServices()
	model.Name, model.Services, model.Networks = stack, types.Services{}, types.Networks{}
	c := converter{p, stack}
	for _, o := range services {
		s := all[o.Key]
		if !p.verbatim { // Without interpolation, the names of env files may still contain variables.
			env, err := p.serviceEnv(o.Key, s)
			if err != nil {
				return nil, err
			}
			s.Environment, s.EnvFiles, s.LabelFiles = env, nil, nil
		}
		if s.NetworkMode == "" {
			s.Networks = networksOf(s)
		}
		for key := range s.Networks {
			network := p.model.Networks[key]
			network.Name = c.networkName(key)
			model.Networks[key] = network
		}
		model.Services[o.Key] = s
	}
	model.Volumes = maps.Clone(model.Volumes)
	for key, v := range model.Volumes {
		if v.External {
			v.Name = cmp.Or(v.Name, key)
		}
		v.Name = cmp.Or(v.Name, scope(stack, key))
		model.Volumes[key] = v
	}
	file, err := plainModel(model.WithoutUnnecessaryResources())
	p.escapeForYAML(file)
	return file, err
}
