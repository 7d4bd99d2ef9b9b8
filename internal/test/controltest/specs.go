package controltest

import (
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Allowing returns a spec change that sets a service's allow-from label and attaches the service to the given
// networks.
func Allowing(allowFrom string, networks ...string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		if allowFrom != "" {
			s.Labels = map[string]string{api.AllowFromLabel: allowFrom}
		}
		for _, n := range networks {
			s.TaskTemplate.Networks = append(s.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: n})
		}
	}
}

// PasswordOfAnn is the basic authentication entry for the user ann.
const PasswordOfAnn = "ann:$2y$05$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC"

// Traefik returns a spec change that puts a service into a stack and gives it Traefik labels. pairs
// alternates between label names, without the prefix "traefik.http.", and values.
func Traefik(stack string, pairs ...string) func(*swarm.ServiceSpec) {
	more := []string{api.HTTPLabel, api.HTTPTraefik}
	for i, text := range pairs {
		if i%2 == 0 {
			text = "traefik.http." + text
		}
		more = append(more, text)
	}
	return InStack(stack, more...)
}

// Joining returns a spec change that attaches a service to a network, with aliases.
func Joining(target string, aliases ...string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Networks = append(s.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: target, Aliases: aliases})
	}
}

// Image returns a spec change that sets the service's image.
func Image(name string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = name }
}

// InStack returns a spec change that sets the stack label and further labels. more alternates between label
// names and values.
func InStack(stack string, more ...string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.StackLabel: stack}
		for i := 0; i < len(more); i += 2 {
			s.Labels[more[i]] = more[i+1]
		}
	}
}

// MountImage returns a spec change that adds an image mount.
func MountImage(source string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		c := s.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts[:len(c.Mounts):len(c.Mounts)], mount.Mount{Type: mount.TypeImage, Source: source, Target: "/" + api.NewID()})
	}
}

// OnNetworks returns a spec change that attaches a service to networks.
func OnNetworks(networks ...string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		for _, n := range networks {
			s.TaskTemplate.Networks = append(s.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: n})
		}
	}
}

// SecretRef returns a reference to a secret, for use in a service spec.
func SecretRef(name, target, uid string) *swarm.SecretReference {
	return &swarm.SecretReference{SecretID: "id-" + name, SecretName: name, File: &swarm.SecretReferenceFileTarget{Name: target, UID: uid, Mode: 0o444}}
}

// ConfigRef returns a reference to a config, for use in a service spec.
func ConfigRef(name, target string) *swarm.ConfigReference {
	return &swarm.ConfigReference{ConfigID: "id-" + name, ConfigName: name, File: &swarm.ConfigReferenceFileTarget{Name: target, Mode: 0o444}}
}

// Routed gives a service an HTTP route.
func Routed(s *swarm.ServiceSpec) {
	s.Labels = map[string]string{"traefik.http.routers.web.rule": "Host(`web.test`)"}
}
