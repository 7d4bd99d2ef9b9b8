package serviceapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// validateSidecar refuses the settings that a sidecar cannot have, whatever its owner.
func validateSidecar(s *swarm.ServiceSpec) error {
	owner := s.Labels[api.SidecarOfLabel]
	if owner == "" {
		for _, label := range []string{api.SidecarSharesLabel, api.SidecarAfterLabel} {
			if s.Labels[label] != "" {
				return control.Invalid("label %s has no effect without %s: add that label, or remove both",
					label, api.SidecarOfLabel)
			}
		}
		return nil
	}
	if what := onlyForOwner(s); what != "" {
		return control.Invalid("service %s is a %s, and cannot have %s: move this setting to the main service of its group",
			s.Name, api.DescribeSidecar(s.Labels), what)
	}
	return nil
}

// onlyForOwner names a setting in the spec of a sidecar that only its owner can have, or returns "".
func onlyForOwner(s *swarm.ServiceSpec) string {
	settings, _ := api.ReadSettings(s.Labels) // validateSettings reports errors.
	labels := []string{api.AutoscaleLabel, api.StayLabel, api.SidecarsLabel, api.ApartLabel, api.NearLabel}
	if settings.Exclusive {
		labels = append(labels, api.ExclusiveLabel)
	}
	if settings.Shares.Network {
		labels = append(labels, api.AllowFromLabel, api.NetworkModeLabel)
	}
	onHost := func(namespace string) bool { return slices.Contains(settings.HostNamespaces, namespace) }
	if settings.Shares.PID && onHost("pid") || settings.Shares.IPC && onHost("ipc") {
		labels = append(labels, api.HostNamespacesLabel)
	}
	for _, label := range labels {
		if value := s.Labels[label]; value != "" {
			return "the label " + label + "=" + value
		}
	}
	if s.EndpointSpec != nil {
		for _, p := range s.EndpointSpec.Ports {
			if p.PublishMode == swarm.PortConfigPublishModeHost {
				return fmt.Sprintf("port %d in host mode", p.TargetPort)
			}
			if settings.Shares.Network {
				return fmt.Sprintf("the published port %d", p.TargetPort)
			}
		}
	}
	c, resources := s.TaskTemplate.ContainerSpec, s.TaskTemplate.Resources
	switch {
	case resources != nil && resources.Reservations != nil && len(resources.Reservations.GenericResources) > 0:
		return "generic resources"
	case !settings.Shares.Network:
	case len(s.TaskTemplate.Networks) > 0:
		return "networks"
	case api.OnIngress(s.Labels):
		return "HTTP routes"
	case c.Hostname != "":
		return "the hostname " + c.Hostname
	case len(c.Hosts) > 0:
		return "extra hosts"
	case c.DNSConfig != nil && len(c.DNSConfig.Nameservers) > 0:
		return "DNS servers"
	}
	return ""
}

// joinGroup checks a changed service against its owner, and gives a sidecar the replicas of its group.
func joinGroup(c *control.Control, tx *store.Tx, s, old *api.Service, ch *change) error {
	name := s.Spec.Labels[api.SidecarOfLabel]
	if name == "" {
		return nil
	}
	owner := c.Sees(&tx.View).OwnerOf(s)
	switch {
	case name == s.Spec.Name:
		return control.Invalid("label %s=%s: a service cannot be its own sidecar", api.SidecarOfLabel, name)
	case owner == nil && old != nil && old.Spec.Labels[api.SidecarOfLabel] == name && tx.OwnerOf(old) == nil:
		return nil // The owner was removed. The sidecar has no tasks, but can still be changed.
	case owner == nil:
		return control.Invalid("label %s=%s: there is no such service in the stack of %s: create the owner first, "+
			"and give both services the same label %s", api.SidecarOfLabel, name, s.Spec.Name, api.StackLabel)
	case api.SharesOf(s.Spec.Labels).IPC && owner.Spec.Labels[api.IPCLabel] == "":
		return control.Invalid("label %s=%s: the IPC namespace of service %s is private: give that service the label %s=shareable",
			api.SidecarSharesLabel, s.Spec.Labels[api.SidecarSharesLabel], name, api.IPCLabel)
	}
	main := tx.MainOf(owner)
	if s.Spec.Mode.Replicated == nil || main.Spec.Mode.Replicated == nil {
		return nil
	}
	sent, want := api.Replicas(s.Spec.Mode), orchestrator.GroupReplicas(main)
	if uint64(sent) != want && ch.asksForReplicas(sent, old) {
		return control.Invalid("replicas %d: service %s is a sidecar, and has the replica count (%d) of service %s: scale %[4]s instead",
			sent, s.Spec.Name, want, main.Spec.Name)
	}
	s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &want}
	return nil
}

// asksForReplicas reports whether a user has chosen the number of replicas in a sidecar's spec. Clients send 1 by default,
// and deployments and rollbacks may have the number from before the owner was scaled.
func (ch *change) asksForReplicas(sent int, old *api.Service) bool {
	switch {
	case ch.Rollback || ch.anyVersion || ch.inDeployment || ch.restored != nil:
		return false
	case old == nil:
		return sent != 1
	}
	return sent != api.Replicas(old.Spec.Mode) && (sent != 1 || wasRead(&ch.Spec))
}

// updateGroup checks the group of a service that the transaction has just stored, and scales the sidecars with it. So
// quotas and the audit log see the change of the whole group.
func updateGroup(tx *store.Tx, s *api.Service) error {
	if stable, ok := tx.Services.One(store.ByName, s.Spec.Labels[api.CanaryOfLabel]); ok && tx.GroupOf(stable) != nil {
		return canaryInGroup(stable)
	}
	members := tx.GroupOf(s)
	if members == nil {
		return nil
	}
	if err := checkGroup(&tx.View, members); err != nil {
		return err
	}
	want := orchestrator.GroupReplicas(members[0])
	for i, m := range members {
		if i == 0 || m.Spec.Mode.Replicated == nil || uint64(api.Replicas(m.Spec.Mode)) == want {
			tx.Check(m)
			continue
		}
		scaled := api.Clone(m)
		scaled.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &want}
		if err := tx.Put(scaled); err != nil {
			return err
		}
	}
	return nil
}

func canaryInGroup(s *api.Service) error {
	return control.Invalid("service %s cannot both be in a group of sidecars and have or be a canary (%s): "+
		"update it without a canary",
		s.Spec.Name, api.CanaryOfLabel)
}

// checkGroup returns an error if services cannot run as one group. The first member is the main service.
func checkGroup(v *store.View, members []*api.Service) error {
	main := members[0]
	if len(members) > api.MaxGroupSize {
		return control.Invalid("label %s: the group of service %s would have more than %d services",
			api.SidecarOfLabel, main.Spec.Name, api.MaxGroupSize)
	}
	for _, m := range members {
		_, hasCanary := v.Services.One(store.ByCanary, m.Spec.Name)
		switch {
		case hasCanary || m.Spec.Labels[api.CanaryOfLabel] != "":
			return canaryInGroup(m)
		case api.Job(m.Spec.Mode) || orchestrator.Scheduled(&m.Spec):
			return control.Invalid("label %s: service %s is a job, and jobs cannot be or have sidecars",
				api.SidecarOfLabel, m.Spec.Name)
		case api.Global(m.Spec.Mode) != api.Global(main.Spec.Mode):
			return control.Invalid("label %s: sidecar %s is %s, but service %s is %s: give both the same mode",
				api.SidecarOfLabel, m.Spec.Name, modeNames(m.Spec.Mode)[0], main.Spec.Name, modeNames(main.Spec.Mode)[0])
		}
	}
	if cycle := startCycle(members); cycle != nil {
		return control.Invalid("labels %s and %s: the services would wait for each other: %s",
			api.SidecarOfLabel, api.SidecarAfterLabel, strings.Join(cycle, " > "))
	}
	return nil
}

// startCycle returns the names of members that each start after the next one, or nil if there is no such cycle.
func startCycle(members []*api.Service) []string {
	after := map[string][]api.StartAfter{}
	for _, m := range members {
		after[m.Spec.Name] = append(api.StartsAfter(m.Spec.Labels), api.StartAfter{Service: m.Spec.Labels[api.SidecarOfLabel]})
	}
	var visit func(name string, path []string) []string
	visit = func(name string, path []string) []string {
		if i := slices.Index(path, name); i >= 0 {
			return append(path[i:], name)
		}
		for _, next := range after[name] {
			if cycle := visit(next.Service, append(path, name)); cycle != nil {
				return cycle
			}
		}
		delete(after, name)
		return nil
	}
	for _, m := range members {
		if cycle := visit(m.Spec.Name, nil); cycle != nil {
			return cycle
		}
	}
	return nil
}
