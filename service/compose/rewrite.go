package compose

import (
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
)

// ComposeSemantics adds two steps around the conversion that docker stack deploy does. Before it, rewrite expresses
// fields of Docker Compose by fields that Swarm has, such as container_name by an alias. After it, finish sets what no
// stack file can express, and the defaults that depend on the complete spec.

// rewrite returns a copy of the project's model for the conversion. It returns the model itself under SwarmSemantics.
func (c converter) rewrite() (*types.Project, error) {
	if c.semantics != ComposeSemantics {
		return c.model, nil
	}
	model := *c.model
	model.Services = types.Services{}
	model.Networks = cloneMap(c.model.Networks)
	r := rewriter{
		converter:    c,
		out:          &model,
		awaited:      c.awaitedServices(),
		addressUsers: c.addressUsers(),
		ownTraefik:   c.runsTraefik(),
		linked:       map[[2]string]string{},
	}
	r.rewriteNetworks()
	r.reserveFixedAddresses()
	r.rewriteFiles()
	keys := slices.Sorted(maps.Keys(c.model.Services))
	for _, key := range keys {
		model.Services[key] = r.rewriteService(key, c.model.Services[key])
	}
	for _, key := range keys {
		r.addLinks(key)
	}
	return &model, errors.Join(r.wrong...)
}

// rewriter builds the model that rewrite returns. The converter's own model is the one that the user wrote.
type rewriter struct {
	converter
	out   *types.Project
	wrong []error
	// awaited is the set of services that another service waits for with service_completed_successfully.
	awaited map[string]bool
	// addressUsers maps each IP address in the settings of a service to that service.
	addressUsers map[netip.Addr]string
	ownTraefik   bool
	// linked maps a network and a link alias to the service that the alias resolves to.
	linked map[[2]string]string
}

func (r *rewriter) refuse(path, text string, args ...any) {
	r.wrong = append(r.wrong, r.checker.errorAt(path, text, args...))
}

func (r *rewriter) rewriteService(key string, s types.ServiceConfig) types.ServiceConfig {
	path := "services." + key
	// The steps below change these parts in place.
	s.Deploy = new(copied(s.Deploy))
	s.Deploy.Labels = cloneMap(s.Deploy.Labels)
	s.Labels = cloneMap(s.Labels)
	s.DependsOn = cloneMap(s.DependsOn)

	r.rewriteRestart(key, &s)
	r.rewriteLabels(&s)
	r.rewriteNetworkMode(path, &s)
	r.rewritePorts(path, &s)
	r.rewriteFixedAddresses(path, &s)
	resolveOwnNames(key, &s)
	r.rewriteNamespaces(path, &s)
	rewriteGPUs(&s)
	r.rewriteLimits(path, &s)
	r.rewritePlatform(path, &s)
	r.rewriteTmpfs(path, &s)
	if s.Entrypoint != nil && len(s.Entrypoint) == 0 {
		// A service spec omits an empty list. Docker Engine reads one empty word as "no entrypoint", too.
		s.Entrypoint = types.ShellCommand{""}
	}
	if s.HealthCheck != nil && s.HealthCheck.Disable {
		s.HealthCheck = &types.HealthCheckConfig{Disable: true}
	}
	return s
}

// startAfter adds the dependency that a field such as links implies, unless depends_on already has one.
func startAfter(s *types.ServiceConfig, other string) {
	if _, ok := s.DependsOn[other]; !ok {
		s.DependsOn[other] = types.ServiceDependency{Condition: types.ServiceConditionStarted, Required: true}
	}
}

// setLabel sets a label of a service, unless the Compose file sets it in deploy.labels.
func setLabel(s *types.ServiceConfig, label, value string) {
	if _, ok := s.Deploy.Labels[label]; !ok {
		s.Deploy.Labels[label] = value
	}
}

// cloneMap returns a copy of a map that is never nil.
func cloneMap[M ~map[K]V, K comparable, V any](m M) M {
	out := make(M, len(m))
	maps.Copy(out, m)
	return out
}

// finish completes the converted services. Under SwarmSemantics, it only adds warnings and restrictions, and
// applies volumes_from.
func (c converter) finish(out *Stack, written *types.Project) error {
	if c.semantics != ComposeSemantics {
		c.warnContainerRoutes()
		for i := range out.Services {
			noteRestrictions(&out.Services[i], c.model.Services[out.Services[i].Key])
		}
		return c.shareVolumes(out)
	}
	var wrong []error
	for i := range out.Services {
		s := &out.Services[i]
		config := written.Services[s.Key]
		wrong = append(wrong, c.setSecurityOptions(s, config))
		c.finishMounts(s, config)
		EscapeTemplates(s.Spec.TaskTemplate.ContainerSpec.Env)
		s.Pull = pullPolicy(config.PullPolicy)
		s.DefaultRestart = config.Restart == "" && copied(config.Deploy).RestartPolicy == nil
	}
	wrong = append(wrong, c.shareVolumes(out))
	detachNetworks(out)
	out.addressUsers = c.addressUsers()
	for i := range out.Services {
		s := &out.Services[i]
		wrong = append(wrong, c.takeProjectMounts(&s.Spec), c.checkWriters(s, written.Services[s.Key]))
		s.setUpdateDefaults(c.mayOwnAddress(written.Services[s.Key]) || c.mayKeepDataInFiles(s.Spec))
	}
	c.stopGroupsFirst(out)
	return errors.Join(wrong...)
}
