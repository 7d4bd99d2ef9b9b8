package sidecars

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/service/health"
)

// faultMemory is how long after a fault a node may still act on what it knew before.
const faultMemory = 30 * time.Second

func watch(r *play.Run) {
	r.Hooks.Engine = append(r.Hooks.Engine, func(h *world.Host, event engine.Event) {
		c := event.Container
		if c.Labels[api.StackLabel] != stack || h.EngineIsDown() {
			return
		}
		switch event.Kind {
		case engine.Started:
			checkStart(r, h, c)
		case engine.StopRequested:
			checkStop(r, h, c)
		}
	})
}

func isDisturbed(r *play.Run) bool {
	return r.Facts.HeldSince(time.Now().Add(-faultMemory), play.Fact{Kind: play.Fault}) ||
		r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.StateReplaced}) ||
		r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.Retired})
}

// inNetworkOf returns the running containers in the network namespace of a process, by service.
func inNetworkOf(h *world.Host, pid int) map[string]engine.Container {
	found := map[string]engine.Container{}
	for _, c := range h.Engine.Containers() {
		if c.Running && (c.PID == pid || c.NetworkPID == pid) {
			found[c.Labels[play.ServiceLabel]] = c
		}
	}
	return found
}

// checkStart requires that a sidecar has no network but that of the VPN client, and that the proxy waits until that
// client is healthy.
func checkStart(r *play.Run, h *world.Host, c engine.Container) {
	name := c.Labels[play.ServiceLabel]
	if name != app && name != proxy {
		return
	}
	r.Reach("checked: a sidecar has started")
	if len(c.IPs) > 0 || c.NetworkPID == 0 {
		r.Violationf(checker, "%s on %s has a network of its own", c.Name, h.Name)
	}
	if owner, runs := inNetworkOf(h, c.NetworkPID)[vpn]; name == proxy && runs && owner.Health == container.Starting {
		r.Violationf(checker, "%s on %s has started before %s was healthy", c.Name, h.Name, owner.Name)
	}
}

// checkStop requires that the VPN client stops last, and that the app stops only for a reason and without clients.
func checkStop(r *play.Run, h *world.Host, c engine.Container) {
	state := r.State()
	t, known := state.Tasks.Get(c.Labels[play.TaskLabel])
	if !known || isDisturbed(r) {
		return
	}
	if c.Labels[play.ServiceLabel] == vpn && len(inNetworkOf(h, c.PID)) > 1 {
		r.Violationf(checker, "%s on %s got its stop signal while sidecars ran in its network", c.Name, h.Name)
	}
	s, exists := state.Services.Get(t.ServiceID)
	if !exists || s.Spec.Name != app || s.Settings().Stopped || !c.Serving || t.Status.State != swarm.TaskStateRunning {
		return
	}
	if s.Rollout().Reason.Code == api.ReasonServiceStarting && t.CreatedAt.Before(*s.UpdateStatus.StartedAt) {
		return // The task was told to stop while its service was stopped, and the signal comes a moment later.
	}
	owner, runs := inNetworkOf(h, c.NetworkPID)[vpn]
	if !runs || owner.Health != container.Healthy || state.OwnerOf(s) == nil {
		return
	}
	r.Reach("checked: a serving sidecar was stopped")
	if getsTraffic(h, owner) {
		r.Violationf(checker, "%s on %s got its stop signal while its group got new connections", c.Name, h.Name)
	}
	ownerTask, stored := state.Tasks.Get(t.Sidecar.Owner)
	mayStay := s.UpdateStatus == nil && t.Revision == s.Revision && len(t.PinnedData()) == 0
	if mayStay && stored && ownerTask.DesiredState == swarm.TaskStateRunning {
		r.Violationf(checker, "%s on %s was stopped, although it is up to date and its owner keeps running", c.Name, h.Name)
	}
}

func getsTraffic(h *world.Host, c engine.Container) bool {
	return slices.ContainsFunc(h.Mesh.Table().Ports, func(p lb.Port) bool {
		for _, addr := range c.IPs {
			if p.Published == publishedPort && slices.Contains(p.Backends, addr) {
				return true
			}
		}
		return false
	})
}

// settled returns an error unless each replica of the group is complete, on one host, and gets traffic.
func settled(r *play.Run) error {
	state := r.State()
	main, exists := state.Services.One(store.ByName, vpn)
	if !exists {
		return nil
	}
	members := state.GroupOf(main)
	var tasks []*api.Task
	for t := range state.Tasks.By(store.ByService, main.ID) {
		if t.Expected() {
			tasks = append(tasks, t)
		}
	}
	if slices.ContainsFunc(tasks, func(t *api.Task) bool { return isBlocked(state, main, t) }) {
		return nil
	}
	for _, s := range members {
		if update := health.StoredUpdate(s); update.InProgress() {
			return fmt.Errorf("the update of %s has not ended: %s", s.Spec.Name, update.Message)
		}
		if err := r.CheckServing(s.Spec.Name); err != nil {
			return err
		}
		if api.Replicas(s.Spec.Mode) != api.Replicas(main.Spec.Mode) {
			return fmt.Errorf("%s and %s have different replicas", s.Spec.Name, vpn)
		}
	}
	for _, t := range tasks {
		if err := checkReplica(r, members, t); err != nil {
			return fmt.Errorf("replica %s of the group: %w", play.SlotOf(t), err)
		}
	}
	return nil
}

// isBlocked reports whether the operator's decisions or the loss of data leave a replica without a working node.
func isBlocked(state *store.View, main *api.Service, t *api.Task) bool {
	nodes := play.AcceptingNodes(state, &main.Spec)
	if v, ok := state.Volumes.One(store.ByName, stack+"_data"); ok {
		if v.Problem != "" || v.Lost != "" || len(v.Conflict) > 0 {
			return true
		}
		nodes = slices.DeleteFunc(nodes, func(n *api.Node) bool { return v.Home != "" && n.ID != v.Home })
	}
	if t.Home != "" {
		nodes = slices.DeleteFunc(nodes, func(n *api.Node) bool { return n.ID != t.Home })
	}
	return state.StaysOnDownNode(t) || t.NodeID == "" && len(nodes) == 0
}

func checkReplica(r *play.Run, members []*api.Service, main *api.Task) error {
	var owner play.Container
	for _, s := range members {
		found := slices.DeleteFunc(r.Running(s.Spec.Name), func(c play.Container) bool {
			t, known := r.State().Tasks.Get(c.Labels[play.TaskLabel])
			return !known || play.SlotOf(t) != play.SlotOf(main) || r.Facts.Holds(play.Fact{Kind: play.Retired, Host: c.Host.Name})
		})
		switch {
		case len(found) != 1:
			return fmt.Errorf("%s has %d containers", s.Spec.Name, len(found))
		case s.Spec.Name == vpn:
			owner = found[0]
		case found[0].Host != owner.Host:
			return fmt.Errorf("%s runs on %s, and %s on %s", s.Spec.Name, found[0].Host.Name, vpn, owner.Host.Name)
		case s.Spec.Name != logs && found[0].NetworkPID != owner.PID:
			return fmt.Errorf("%s is not in the network of %s", found[0].Name, owner.Name)
		}
		if !getsTraffic(owner.Host, owner.Container) {
			return fmt.Errorf("%s gets no traffic", owner.Name)
		}
	}
	return nil
}
