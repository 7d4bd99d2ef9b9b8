package swarmimport

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// These service and node labels store, in both clusters, the migration state that the next import command
// needs. They are removed when the last node has migrated.
const (
	prefix = "com.shoal.import."
	// replicasLabel holds the replica count that a service has when no migration is in progress.
	replicasLabel = prefix + "replicas"
	// shareLabel holds the replica count that the latest node migration set for a service. If the service now
	// has a different replica count, the user has changed it.
	shareLabel = prefix + "share"
	// homeLabel is set in the old cluster on a service that was stopped for the migration. It names the node
	// that has the service's data.
	homeLabel = prefix + "home"
	// afterLabel is set on a service in the new cluster. It names the nodes that must have migrated before
	// the service starts.
	afterLabel = prefix + "after"
	// nodesLabel is set on services in the new cluster. It holds the number of nodes that the old cluster had.
	nodesLabel = prefix + "nodes"
	// movedLabel marks a node of the old cluster that is migrating or has migrated.
	movedLabel = prefix + "moved"
	// roleLabel holds the original role of a node that was promoted to manager for the migration.
	roleLabel = prefix + "role"
)

// share returns how many of a service's replicas should run in a cluster that has the given number of nodes,
// out of all nodes. The result is rounded up and is at least one, so that during the migration both clusters
// run every service.
func share(replicas uint64, nodes, all int) uint64 {
	if nodes >= all || all <= 0 {
		return replicas
	}
	return (replicas*uint64(max(nodes, 1)) + uint64(all) - 1) / uint64(all)
}

// Progress describes how far the migration from Docker Swarm has advanced.
type Progress struct {
	Nodes []string // The names of the nodes in the new cluster.
	// Finish is set if no more nodes will migrate. In that case all replicas run in the new cluster.
	Finish bool
	// Ended is set if the old cluster has no node left.
	Ended bool
}

// Start returns the spec with which a service is created in the new cluster. all is the number of nodes in
// the old swarm.
func (s Service) Start(now Progress, all int) swarm.ServiceSpec {
	spec := s.Spec
	spec.Labels = maps.Clone(spec.Labels)
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.Labels[nodesLabel] = strconv.Itoa(all)
	if r := spec.Mode.Replicated; r != nil && r.Replicas != nil {
		spec.Labels[replicasLabel] = strconv.FormatUint(*r.Replicas, 10)
	}
	if after := s.waitsFor(); len(after) > 0 && !stopped(spec.Labels) {
		spec.Labels[afterLabel] = strings.Join(after, ",")
		spec.Labels = api.SetStopped(spec.Labels, true)
	}
	spec, _ = advance(spec, &s, now)
	return spec
}

func (s Service) waitsFor() []string {
	if s.Home != "" {
		return []string{s.Home}
	}
	return s.After
}

func stopped(labels map[string]string) bool {
	settings, _ := api.ReadSettings(map[string]string{api.StoppedLabel: labels[api.StoppedLabel]})
	return settings.Stopped
}

// advance returns the spec that a service should have in the new shoal cluster after more nodes have migrated
// from Docker Swarm, and whether the spec changed. planned is the service's entry in the migration plan of
// the node that is migrating. That node has just checked where the old cluster runs the service. If planned
// is nil, a service that must not run in both clusters is not started while the old cluster exists.
func advance(spec swarm.ServiceSpec, planned *Service, now Progress) (swarm.ServiceSpec, bool) {
	all, err := strconv.Atoi(spec.Labels[nodesLabel])
	if err != nil {
		return spec, false // The service was not migrated, or all nodes have already migrated.
	}
	had := spec.Labels
	labels := maps.Clone(had)
	if labels[afterLabel] != "" {
		switch {
		case now.Ended || planned != nil && containsAll(now.Nodes, planned.waitsFor()):
			delete(labels, afterLabel)
			labels = api.SetStopped(labels, false)
		case planned != nil:
			labels[afterLabel] = strings.Join(planned.waitsFor(), ",")
		}
	}
	changed := false
	if full, ok := originalReplicas(spec); ok {
		want := share(full, len(now.Nodes), all)
		if now.Finish || now.Ended {
			want = full
		}
		labels[shareLabel] = strconv.FormatUint(want, 10)
		if has := spec.Mode.Replicated.Replicas; has == nil || *has != want {
			spec.Mode.Replicated, changed = &swarm.ReplicatedService{Replicas: &want}, true
		}
	} else {
		delete(labels, replicasLabel)
		delete(labels, shareLabel)
	}
	if now.Finish || now.Ended {
		maps.DeleteFunc(labels, func(name, _ string) bool {
			// Keep these labels, because the node that the service waits for may still migrate later.
			waits := labels[afterLabel] != "" && (name == afterLabel || name == nodesLabel)
			return strings.HasPrefix(name, prefix) && !waits
		})
	}
	spec.Labels = labels
	return spec, changed || !maps.Equal(labels, had)
}

// originalReplicas returns the replica count that a service had before the migration changed it. ok is false if the
// user has set a different replica count since then.
func originalReplicas(spec swarm.ServiceSpec) (replicas uint64, ok bool) {
	r := spec.Mode.Replicated
	replicas, err := strconv.ParseUint(spec.Labels[replicasLabel], 10, 64)
	if r == nil || err != nil {
		return 0, false
	}
	share, err := strconv.ParseUint(spec.Labels[shareLabel], 10, 64)
	return replicas, err != nil || r.Replicas != nil && *r.Replicas == share
}

// waits reports whether a service in the new cluster is stopped because the old cluster may still be running it.
func waits(spec swarm.ServiceSpec) bool { return spec.Labels[afterLabel] != "" && stopped(spec.Labels) }

func containsAll(list, want []string) bool {
	return !slices.ContainsFunc(want, func(w string) bool { return !slices.Contains(list, w) })
}

// pause returns the spec that stops a service in the new cluster before the service's node returns to the old
// cluster.
func pause(spec swarm.ServiceSpec, node string, all int) swarm.ServiceSpec {
	spec.Labels = api.SetStopped(spec.Labels, true)
	spec.Labels[afterLabel], spec.Labels[nodesLabel] = node, strconv.Itoa(all)
	return spec
}

// shrink returns the scaled-down spec that a service should have in the old Docker Swarm cluster as nodes
// leave it, and whether the spec changed. The parameter "remain" is the number of nodes that are left, and
// "all" is the original number of nodes. If extra is true, one more replica is added to keep the service
// available while its other replicas stop.
func shrink(spec swarm.ServiceSpec, remain, all int, extra bool) (swarm.ServiceSpec, bool) {
	r := spec.Mode.Replicated
	if r == nil || r.Replicas == nil || spec.Labels[homeLabel] != "" {
		return spec, false
	}
	full := *r.Replicas
	if n, ok := originalReplicas(spec); ok {
		full = n
	}
	// Do not scale down to one replica, because Docker Swarm could stop the replica that is serving and start
	// the remaining replica only later.
	want := max(share(full, remain, all), min(full, 2))
	if extra {
		want++
	}
	if want == *r.Replicas {
		return spec, false
	}
	spec.Labels = maps.Clone(spec.Labels)
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.Labels[replicasLabel], spec.Labels[shareLabel] = strconv.FormatUint(full, 10), strconv.FormatUint(want, 10)
	if want == full {
		delete(spec.Labels, replicasLabel)
		delete(spec.Labels, shareLabel)
	}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &want}
	return spec, true
}

// stopAtHome returns the spec that stops a service in the old cluster because the node with the service's
// data is leaving.
func stopAtHome(spec swarm.ServiceSpec, home string) swarm.ServiceSpec {
	spec.Labels = maps.Clone(spec.Labels)
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.Labels[homeLabel] = home
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
	return spec
}

// startAtHome returns the spec that restarts a service in the old Docker Swarm cluster after the service was
// stopped to migrate the node that has its data. It undoes stopAtHome. ok is false if the service was not
// stopped for the given node.
func startAtHome(spec swarm.ServiceSpec, home string) (_ swarm.ServiceSpec, ok bool) {
	if spec.Labels[homeLabel] != home {
		return spec, false
	}
	spec.Labels = maps.Clone(spec.Labels)
	delete(spec.Labels, homeLabel)
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	return spec, true
}

// original returns the spec that a service in the old cluster had before the migration started. If the
// service was stopped for the migration, it also returns the node that has the service's data.
func original(spec swarm.ServiceSpec) (_ swarm.ServiceSpec, home string) {
	if home = spec.Labels[homeLabel]; home != "" {
		spec, _ = startAtHome(spec, home)
	}
	if n, ok := originalReplicas(spec); ok {
		spec.Mode.Replicated.Replicas = &n
	}
	maps.DeleteFunc(spec.Labels, func(name, _ string) bool { return strings.HasPrefix(name, prefix) })
	return spec, home
}

// remaining counts the nodes of the old cluster. remain is the number of nodes left after the moving node
// leaves, and all is the original number of nodes.
func remaining(nodes []swarm.Node, moving string) (remain, all int) {
	for _, n := range nodes {
		moved := n.Spec.Labels[movedLabel] != ""
		if ready := n.Status.State == swarm.NodeStateReady; ready || moved {
			all++
			if ready && !moved && n.ID != moving {
				remain++
			}
		}
	}
	return remain, all
}

// exposedServices returns the IDs of the replicated services that run on this node only.
func exposedServices(services []swarm.Service, tasks []swarm.Task, node string) (ids []string) {
	here, elsewhere := map[string]bool{}, map[string]bool{}
	for _, t := range tasks {
		if t.DesiredState == swarm.TaskStateRunning && t.Status.State == swarm.TaskStateRunning {
			if t.NodeID == node {
				here[t.ServiceID] = true
			} else {
				elsewhere[t.ServiceID] = true
			}
		}
	}
	for _, s := range services {
		if s.Spec.Mode.Replicated != nil && here[s.ID] && !elsewhere[s.ID] {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// unsettledServices returns the names of the services that do not have the desired number of running tasks.
// starting lists services whose tasks are starting, failing or waiting to be stopped, and nowhere lists
// services whose tasks cannot be scheduled on any node. A service with too many tasks is included, because
// the next migration step must know which replicas remain.
func unsettledServices(services []swarm.Service, tasks []swarm.Task) (starting, nowhere []string) {
	running, missing, refused := map[string]int{}, map[string]int{}, map[string]int{}
	for _, t := range tasks {
		switch {
		case t.DesiredState != swarm.TaskStateRunning:
		case t.Status.State == swarm.TaskStateRunning:
			running[t.ServiceID]++
		default:
			missing[t.ServiceID]++
			// Old versions of Docker Swarm report why a task cannot be scheduled in the status message
			// instead of the error field.
			t.Status.Err = cmp.Or(t.Status.Err, t.Status.Message)
			if health.ListedTask(t, nil).LacksNode() {
				refused[t.ServiceID]++
			}
		}
	}
	for _, s := range services {
		mode := s.Spec.Mode
		if stopped(s.Spec.Labels) || api.Job(mode) || mode.Global != nil && missing[s.ID] == 0 || mode.Replicated != nil && running[s.ID] == api.Replicas(mode) {
			continue
		}
		if n := missing[s.ID]; n > 0 && n == refused[s.ID] {
			nowhere = append(nowhere, s.Spec.Name)
		} else {
			starting = append(starting, s.Spec.Name)
		}
	}
	slices.Sort(starting)
	slices.Sort(nowhere)
	return starting, nowhere
}

// hasActiveTasks reports whether a node still has tasks that have not ended.
func hasActiveTasks(tasks []swarm.Task, node string) bool {
	return slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.NodeID == node && !ended(t.Status.State) })
}

func ended(s swarm.TaskState) bool {
	return slices.Contains(
		[]swarm.TaskState{
			swarm.TaskStateComplete,
			swarm.TaskStateShutdown,
			swarm.TaskStateFailed,
			swarm.TaskStateRejected,
			swarm.TaskStateRemove,
			swarm.TaskStateOrphaned,
		},
		s,
	)
}
