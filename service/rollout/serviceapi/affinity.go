package serviceapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// validateAffinity refuses api.ApartLabel and api.NearLabel where they cannot have an effect.
func validateAffinity(s *swarm.ServiceSpec) error {
	group, near := s.Labels[api.ApartLabel], s.Labels[api.NearLabel]
	switch {
	case group != "" && (api.Global(s.Mode) || api.Job(s.Mode)):
		return control.Invalid("label %s=%s requires the mode replicated: remove the label, or change the mode", api.ApartLabel, group)
	case near == "":
	case api.Global(s.Mode):
		return control.Invalid("label %s=%s: a global service runs on every node; remove the label", api.NearLabel, near)
	case near == s.Name || s.Labels[api.StackLabel]+"_"+near == s.Name:
		return control.Invalid("label %s=%s: must name another service", api.NearLabel, near)
	}
	return nil
}

// affinityNotes explains where api.ApartLabel and api.NearLabel are not met, and which member the group waits for.
func affinityNotes(v *store.View, s *api.Service, now time.Time) []api.Note {
	unmet := slices.Concat(sharedNodes(v, s), sharedZones(v, s), missingNearTarget(v, s), distantTasks(v, s))
	notes := api.NewNotes(api.ReasonAffinityUnmet, unmet...)
	if outages := orchestrator.MemberOutages(v, s, now); len(outages) > 0 {
		text := outages[0] + ", so updates, drains and reboots stop no other member; to stop waiting, remove the label"
		notes = append(notes, api.NewNotes(api.ReasonWaitsForMember, text)...)
	}
	return notes
}

// replicasBy returns the sorted names of the services' placed replicas, grouped by a property of their nodes.
func replicasBy(v *store.View, property func(*api.Node) string, services ...*api.Service) map[string][]string {
	replicas := map[string][]string{}
	for _, s := range services {
		for t := range v.Tasks.By(store.ByService, s.ID) {
			if n, ok := v.Nodes.Get(t.NodeID); ok && scheduler.Wanted(t) && !api.Terminal(t.Status.State) && t.OneOff == nil {
				replicas[property(n)] = append(replicas[property(n)], api.SlotName(s.Spec.Name, t))
			}
		}
	}
	for key, names := range replicas {
		slices.Sort(names)
		replicas[key] = slices.Compact(names)
	}
	return replicas
}

func idOfNode(n *api.Node) string   { return n.ID }
func zoneOfNode(n *api.Node) string { return n.Label(scheduler.ZoneLabel) }

// sharedNodes returns a warning for each node that has several members of a service's anti-affinity group.
func sharedNodes(v *store.View, s *api.Service) (out []string) {
	byNode := replicasBy(v, idOfNode, v.ApartGroupOf(s)...)
	for _, id := range slices.Sorted(maps.Keys(byNode)) {
		if names := byNode[id]; len(names) > 1 {
			out = append(out, fmt.Sprintf("label %s=%s is not met: %s share node %s, because their data is there or they ran there "+
				"before they had the label; separate them with 'shoal volume move' or 'shoal rebalance'",
				api.ApartLabel, s.Spec.Labels[api.ApartLabel], strings.Join(names, ", "), control.NodeName(v, id)))
		}
	}
	return out
}

func sharedZones(v *store.View, s *api.Service) (out []string) {
	byZone := replicasBy(v, zoneOfNode, v.ApartGroupOf(s)...)
	for _, zone := range slices.Sorted(maps.Keys(byZone)) {
		if names := byZone[zone]; zone != "" && len(names) > 1 {
			out = append(out, fmt.Sprintf("label %s=%s: %s share the zone %s; a member gets its own zone only if a node there "+
				"accepts it when it is placed", api.ApartLabel, s.Spec.Labels[api.ApartLabel], strings.Join(names, ", "), zone))
		}
	}
	return out
}

func missingNearTarget(v *store.View, s *api.Service) []string {
	name := s.Spec.Labels[api.NearLabel]
	if name == "" || orchestrator.NearTarget(v, s) != nil {
		return nil
	}
	return []string{fmt.Sprintf("label %s=%s has no effect: there is no service %[2]s in the same stack", api.NearLabel, name)}
}

// distantTasks says why tasks do not run on a node of the service that api.NearLabel names. It describes the first one.
func distantTasks(v *store.View, s *api.Service) []string {
	target := orchestrator.NearTarget(v, s)
	if target == nil {
		return nil
	}
	preferred := replicasBy(v, idOfNode, target)
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.NodeID != "" && preferred[t.NodeID] == nil && scheduler.Wanted(t) && !api.Terminal(t.Status.State) && t.OneOff == nil {
			return []string{fmt.Sprintf("label %s=%s is not met for %s: %s",
				api.NearLabel, s.Spec.Labels[api.NearLabel], api.SlotName(s.Spec.Name, t), whyDistant(v, t, target, preferred))}
		}
	}
	return nil
}

func whyDistant(v *store.View, t *api.Task, target *api.Service, preferred map[string][]string) string {
	nodes, err := verdicts(v, t.ServiceID, t.Revision, t.Slot)
	if err != nil {
		return err.Error()
	}
	nodes = slices.DeleteFunc(nodes, func(n api.NodeVerdict) bool { return preferred[n.ID] == nil })
	if len(nodes) == 0 {
		return target.Spec.Name + " has no task on any node"
	}
	if i := slices.IndexFunc(nodes, func(n api.NodeVerdict) bool { return n.Why == "" }); i >= 0 {
		return "node " + nodes[i].Hostname + " would accept it now, but running tasks move only with 'shoal rebalance', " +
			"and spread preferences come first"
	}
	return fmt.Sprintf("%s runs on %s, which does not accept it (%s)", target.Spec.Name, nodes[0].Hostname, nodes[0].Why)
}
