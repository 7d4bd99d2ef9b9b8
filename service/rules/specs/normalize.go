// Package specs fills in the defaults of service specs and describes the differences between two specs.
package specs

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Normalize fills in the defaults that Swarm stores with every spec, so that a
// client that reads a spec, changes one field and sends it back has changed only that
// field. It does not modify the caller's spec.
func Normalize(in swarm.ServiceSpec) swarm.ServiceSpec {
	s := Copy(in)
	if s.Name == "" {
		s.Name = RandomName()
	}
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	t := &s.TaskTemplate
	if t.Runtime == "" {
		t.Runtime = swarm.RuntimeContainer
	}
	if len(t.Networks) == 0 {
		//nolint:staticcheck // SA1019: clients below 1.44 name networks here
		t.Networks = s.Networks
	}
	//nolint:staticcheck // SA1019: one place is enough for those who read; api.Service.TopNetworks remembers the other
	s.Networks = nil
	if c := t.ContainerSpec; c != nil {
		c.Image, _ = CutRebuilt(c.Image)
		if c.Isolation == "" {
			c.Isolation = "default"
		}
	}
	if t.RestartPolicy != nil && t.RestartPolicy.Condition == "" {
		t.RestartPolicy.Condition = swarm.RestartPolicyConditionAny
	}
	if m := &s.Mode; m.Global == nil && m.GlobalJob == nil && m.ReplicatedJob == nil {
		if m.Replicated == nil {
			m.Replicated = &swarm.ReplicatedService{}
		}
		if m.Replicated.Replicas == nil {
			m.Replicated.Replicas = new(uint64(1))
		}
	}
	if j := s.Mode.ReplicatedJob; j != nil {
		if j.MaxConcurrent == nil {
			j.MaxConcurrent = new(uint64(1))
		}
		if j.TotalCompletions == nil {
			j.TotalCompletions = new(*j.MaxConcurrent)
		}
	}
	for _, u := range []*swarm.UpdateConfig{s.UpdateConfig, s.RollbackConfig} {
		if u == nil {
			continue
		}
		if u.FailureAction == "" {
			u.FailureAction = swarm.UpdateFailureActionPause
		}
		if u.Order == "" {
			u.Order = swarm.UpdateOrderStopFirst
		}
	}
	// Traefik and other tools skip a service whose spec has no endpoint mode, so always set the mode.
	if s.EndpointSpec == nil {
		s.EndpointSpec = &swarm.EndpointSpec{}
	}
	if s.EndpointSpec.Mode == "" {
		s.EndpointSpec.Mode = swarm.ResolutionModeVIP
	}
	for i := range s.EndpointSpec.Ports {
		p := &s.EndpointSpec.Ports[i]
		if p.Protocol == "" {
			p.Protocol = swarm.PortConfigProtocolTCP
		}
		if p.PublishMode == "" {
			p.PublishMode = swarm.PortConfigPublishModeIngress
		}
	}
	// The order of ports has no meaning, but only sorted ports form ranges. Docker's CLI mixes the protocols irregularly.
	if len(s.EndpointSpec.Ports) > api.ManyPorts {
		slices.SortFunc(s.EndpointSpec.Ports, api.ComparePorts)
	}
	return s
}

// Copy returns a copy of a service spec. It also clones the nested fields that Normalize, resolveNetworks and
// other functions modify, so that the original spec stays unchanged.
func Copy(s swarm.ServiceSpec) swarm.ServiceSpec {
	s.Labels = maps.Clone(s.Labels)
	s.TaskTemplate.ContainerSpec = clone(s.TaskTemplate.ContainerSpec)
	s.TaskTemplate.RestartPolicy = clone(s.TaskTemplate.RestartPolicy)
	s.TaskTemplate.Networks = slices.Clone(s.TaskTemplate.Networks)
	s.Mode.Replicated = clone(s.Mode.Replicated)
	s.Mode.ReplicatedJob = clone(s.Mode.ReplicatedJob)
	s.UpdateConfig = clone(s.UpdateConfig)
	s.RollbackConfig = clone(s.RollbackConfig)
	s.EndpointSpec = clone(s.EndpointSpec)
	if s.EndpointSpec != nil {
		s.EndpointSpec.Ports = slices.Clone(s.EndpointSpec.Ports)
	}
	return s
}

func clone[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}

// Same reports whether two values have the same JSON encoding, which is how API clients see them. Nil and
// empty lists that the encoding omits are equal.
func Same(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && string(x) == string(y)
}

// These words are combined into random names for services that were created without a name.
var (
	nameLeft = []string{
		"amber",
		"brisk",
		"calm",
		"deft",
		"eager",
		"fair",
		"glad",
		"keen",
		"lucid",
		"mellow",
		"nimble",
		"quiet",
		"rapid",
		"solid",
		"tidy",
		"vivid",
	}
	nameRight = []string{"bream", "carp", "cod", "dory", "eel", "gar", "hake", "herring", "ling", "perch", "pike", "roach", "shad", "smelt", "tench", "trout"}
)

// RandomName returns a random name for a service that was created without a name.
func RandomName() string {
	return fmt.Sprintf("%s_%s%03d", nameLeft[rand.IntN(len(nameLeft))], nameRight[rand.IntN(len(nameRight))], rand.IntN(1000))
}
