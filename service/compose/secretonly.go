package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// "env_file: .env" gives a service the variables of the stack. This file leaves out those that only fill secrets.

// noteSecretOnly records the variables that the Compose files use only as the content of secrets, with any profile.
func (s *inputs) noteSecretOnly(declared []Declared) {
	if s == nil {
		return
	}
	s.secretOnly = map[string]bool{}
	for _, v := range declared {
		if v.Secret && !s.used[v.Name] {
			s.secretOnly[v.Name] = true
		}
	}
}

// mountEnvFile notes that a service has an env file as its env_file. It returns the variables that the cluster adds to the file.
func (p *Project) mountEnvFile(key string, service types.ServiceConfig, file types.EnvFile) map[string]string {
	s := p.disk.inputs
	if !s.mount(file.Path, bool(file.Required)) {
		return nil
	}
	s.usesAll = true
	listed := s.listedIn(service.EnvFiles)
	var names []string
	for _, name := range s.cluster.Variables {
		if !s.secretOnly[name] || slices.Contains(listed, name) || p.keepsVariable(key, service, name) {
			names = append(names, name)
		} else {
			s.inSecrets[name] = true // The secret may belong to a profile that is not enabled.
		}
	}
	s.use(names...)
	values := map[string]string{}
	for _, name := range names {
		if v, isKnown := s.fetched[name]; isKnown && !v.FromGitFlag { // --env has never added a variable to a container.
			values[name] = v.Value.Reveal()
		}
	}
	return values
}

// listedIn returns the variables that env files set or use.
func (s *inputs) listedIn(files []types.EnvFile) (names []string) {
	for _, file := range files {
		if read := s.envTexts[file.Path]; read != nil {
			names = append(names, variablesOfEnvText(read.text)...)
			for _, line := range statementsOf(read.text) {
				names = append(names, line.name)
			}
		}
	}
	return names
}

// keepsVariable reports whether a deployed service has a variable with a plain value, which its application may need.
func (p *Project) keepsVariable(key string, service types.ServiceConfig, variable string) bool {
	if _, isOverridden := service.Environment[variable]; isOverridden {
		return false
	}
	s := p.disk.inputs
	name := p.deployedName(s.stack, key)
	deployed := s.deployedContainer(name)
	isKept := deployed != nil && slices.ContainsFunc(deployed.Env, func(pair string) bool {
		value, isSet := strings.CutPrefix(pair, variable+"=")
		return isSet && value != "" && !strings.HasPrefix(value, api.SecretScheme)
	})
	if isKept {
		p.note(fmt.Sprintf("service %s keeps the variable %s in plain text, although the files use it only for a secret: "+
			`if the service does not need it, run "shoal service update --env-rm %[2]s %[1]s"`, name, variable))
	}
	return isKept
}

// deployedName returns the name in the cluster of the service that has a key in the Compose files.
func (p *Project) deployedName(stack, key string) string {
	if p.semantics == ComposeSemantics {
		key = validName(key, maxName-len(scope(stack, "")))
	}
	return scope(stack, key)
}

// deployedContainer returns the container that a service has in the cluster, or nil.
func (s *inputs) deployedContainer(service string) *swarm.ContainerSpec {
	return s.deployedContainers()[service]
}

// deployedContainers returns the containers of the stack's services, by the service's name. It asks the cluster only once.
func (s *inputs) deployedContainers() map[string]*swarm.ContainerSpec {
	if s == nil {
		return nil
	}
	if s.deployed == nil && s.cluster.Services != nil && s.err == nil {
		var specs []swarm.ServiceSpec
		specs, s.err = s.cluster.Services()
		s.deployed = map[string]*swarm.ContainerSpec{}
		for _, spec := range specs {
			s.deployed[spec.Name] = spec.TaskTemplate.ContainerSpec
		}
	}
	return s.deployed
}
