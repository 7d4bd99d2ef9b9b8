package forecast

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// safeManagers is the number of managers that keeps a quorum after the loss of any one of them.
const safeManagers = 3

// advise names the change that would help the services that suffer most. It returns "" if they recover as fast as they can.
func (o *outcome) advise(s *stack, services []*api.Service) string {
	if o.isNeededForQuorum(o.nodeID) {
		return o.adviseOnManagers()
	}
	data := slices.DeleteFunc(slices.Clone(s.volumes), func(u *volumes.Use) bool {
		return u.Home != o.nodeID || !slices.ContainsFunc(services, func(svc *api.Service) bool { return o.runsWith(svc, u) })
	})
	stuck := slices.DeleteFunc(slices.Clone(data), func(u *volumes.Use) bool {
		after, exists := o.after.Volumes.Get(u.ID)
		return !exists || after.Home != o.nodeID
	})
	if advice := o.adviseOnData(stuck); advice != "" {
		return advice
	}
	for _, svc := range services {
		if advice := o.adviseOnReplacement(svc); advice != "" {
			return advice
		}
	}
	first := o.view.MainOf(services[0])
	switch e := o.effects[services[0].ID]; {
	case e.missing > 0:
		return fmt.Sprintf(`check the warnings of "shoal explain %s" and "shoal volume ls"`, services[0].Spec.Name)
	case len(data) > 0 && e.downtime > longOutage:
		return o.adviseOnDelay(data)
	case len(data) > 0:
		return o.adviseOnLabels(data)
	case first.ID != services[0].ID || api.HasExclusiveLabel(&first.Spec):
		return ""
	case api.WritesMounts(&withoutLogs(first).Spec):
		return "" // Another replica would be a second writer, and a move would leave the files behind.
	case e.wanted > 1:
		return fmt.Sprintf(`spread the replicas with "shoal rebalance %s"`, first.Spec.Name)
	}
	return "run two replicas of " + first.Spec.Name
}

// runsWith reports whether a service, its main service or one of their sidecars mounts a volume.
func (o *outcome) runsWith(svc *api.Service, u *volumes.Use) bool {
	return slices.ContainsFunc(u.Users, func(user *api.Service) bool { return o.view.MainOf(user).ID == o.view.MainOf(svc).ID })
}

func (o *outcome) adviseOnManagers() string {
	switch nodes := o.view.Nodes.Len(); {
	case len(o.reachable) < o.managers:
		return `start or replace the managers that "shoal node ls" shows as Unreachable`
	case nodes >= safeManagers:
		return `make three nodes managers with "shoal node promote"`
	case nodes == 1:
		return "add a second server, and a small third one that runs no tasks, both as managers"
	}
	return "add a small third server that runs no tasks, and make all three nodes managers"
}

// adviseOnData says how data that would not fail over could do so.
func (o *outcome) adviseOnData(stuck []*volumes.Use) string {
	for _, u := range stuck {
		g := volumes.GroupOf(u)
		switch settings := g.Settings(); {
		case o.survey.Nodes.CountPossibleHomes(g) < 2:
			return "add a node on which the services of " + describeData(u) + " may run, or loosen their placement constraints"
		case u.IsHostPath() && (u.Content.Digest == "" || len(volumes.DataOf(u)) == 1):
			return fmt.Sprintf("keep the files of %s in a named volume with replicas, or list the mount in the service label %s "+
				"if they are disposable", u.HostPath, api.NoHomeLabel)
		case settings.Copies > 1 && settings.Manual:
			return fmt.Sprintf("set the label %s of volume %s to a duration such as 10m, so that it fails over automatically", api.FailoverLabel, u.Name)
		case settings.Copies > 1 && o.survey.Failover.BestCopy(g) == "":
			return fmt.Sprintf(`volume %s has no usable replica yet: "shoal volume inspect --pretty %[1]s" shows why`, u.Name)
		case settings.Copies > 1 && !g.HasFailoverLabel() && g.WhyNoFailover() == "" && !slices.ContainsFunc(u.Tasks, o.view.Stays):
			return o.adviseOnLossyFailover(g)
		}
	}
	isReplicated := func(u *volumes.Use) bool { return volumes.GroupOf(u).Settings().Copies > 1 }
	return o.adviseOnLabels(slices.DeleteFunc(stuck, isReplicated))
}

// adviseOnLossyFailover says what a user can do about a group that waits for a command, because its failover would lose writes.
func (o *outcome) adviseOnLossyFailover(g volumes.Group) string {
	name := g[0].Name
	text := fmt.Sprintf(`a failover would lose writes, so volume %s would wait for "shoal volume failover %[1]s": `, name)
	if g.Settings().HA {
		return text + fmt.Sprintf(`fix the lag or the warnings that "shoal volume inspect --pretty %s" shows`, name)
	}
	return text + fmt.Sprintf("accept that loss in advance with the volume label %s=10m, or %s", api.FailoverLabel, o.adviseOnLabels(g))
}

// adviseOnLabels says how to make volumes highly available, or returns "" if they all are.
func (o *outcome) adviseOnLabels(data []*volumes.Use) string {
	var names []string
	for _, u := range data {
		switch settings := volumes.GroupOf(u).Settings(); {
		case u.IsHostPath() || settings.HA:
		case u.Type == api.DataProjectFiles:
			return fmt.Sprintf("keep the project files %s in a named volume with the label %s=true", u.Name, api.HALabel)
		case o.managers < safeManagers && settings.Copies == 1:
			return fmt.Sprintf("give volume %s the label %s=2", u.Name, api.CopiesLabel)
		default:
			names = append(names, u.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	isInStack := slices.ContainsFunc(data[0].Users, func(svc *api.Service) bool { return svc.Spec.Labels[api.StackLabel] != "" })
	advice := api.HAAdvice(nameVolumes(names), isInStack)
	if o.managers < safeManagers {
		return o.adviseOnManagers() + "; then " + advice
	}
	return advice
}

// adviseOnDelay says how volumes that would fail over late could do so sooner.
func (o *outcome) adviseOnDelay(data []*volumes.Use) string {
	for _, u := range data {
		if value := u.Labels[api.FailoverLabel]; value != "" && u.Settings().Failover > longOutage {
			return fmt.Sprintf("lower %s=%s on volume %s", api.FailoverLabel, value, u.Name)
		}
	}
	if advice := o.adviseOnLabels(data); advice != "" {
		return advice
	}
	return fmt.Sprintf(`fix the lag or the warnings that "shoal volume inspect --pretty %s" shows`, data[0].Name)
}

// adviseOnReplacement says why a task of a service would get no running replacement, or returns "".
func (o *outcome) adviseOnReplacement(svc *api.Service) string {
	name := svc.Spec.Name
	switch {
	case o.effects[svc.ID].missing == 0:
		return ""
	case api.Global(svc.Spec.Mode):
		return "let the global service " + name + " run on a second node"
	}
	for t := range o.after.Tasks.By(store.ByService, svc.ID) {
		switch {
		case t.NodeID == o.nodeID && o.after.StaysOnDownNode(t):
			return fmt.Sprintf("remove the label %s from %s, so that its task is replaced", api.StayLabel, name)
		case t.Expected() && health.StoredTask(t).Unschedulable():
			return fmt.Sprintf("make sure that another node can run %s, which would get: %s", name, t.Status.Err)
		}
	}
	if o.losesImage(svc.ID) {
		return fmt.Sprintf("push the image of %s to a registry, or wait until the cluster has copied it: no other node has it yet", name)
	}
	return ""
}
