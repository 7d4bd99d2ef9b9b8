package volumes_test

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// downAfter is how long it takes the leader to notice that a node is lost.
const downAfter = 2 * time.Second

// node is a simulated node that runs tasks like package task does, one step at a time.
type node struct {
	w        *world
	id       string
	hostname string
	hardware string // the hardware ID, if it is not the hostname
	wake     notify.Chan

	lostAt     time.Time // when the node was disconnected; zero while it is connected
	left       bool      // the machine has rejoined the cluster under another node ID
	mute       bool      // the node does not respond to requests about volumes
	broken     bool      // the node cannot create containers
	full       bool      // the node's disk has no room for more data
	hidesFull  bool      // a full node reports free space, as if the data could not be measured
	refusals   int       // the number of transfers that the node has refused because it is full
	containers map[string]*container
	dirs       map[string]*dir // the engine's volumes
	turn       map[string]int  // counts the jobs for each volume; a later job aborts a running transfer
}

// container is a simulated node's state for one task.
type container struct {
	status          swarm.TaskStatus
	reported        swarm.TaskState
	mounts          []api.VolumeMount
	volumes         []api.TaskVolume
	service         string
	running         bool
	cutOff          bool      // the container's node was disconnected while the container existed
	predatesRestore bool      // the container existed when the cluster was restored from a backup
	exclusive       bool      // no other container of the service may run
	fenced          bool      // the container runs only until its lease expires
	writesHA        bool      // the container writes a highly available volume
	ends, lease     time.Time // when the container exits and when its lease expires; zero means never
	// readsOwn names the volumes that the container began to read before they had a home node.
	readsOwn []string
}

func newNode(w *world, id string) *node {
	return &node{w: w, id: id, hostname: id, wake: notify.NewChan(), containers: map[string]*container{}, dirs: map[string]*dir{}, turn: map[string]int{}}
}

// object returns the api.Node that is stored when the node joins the cluster.
func (n *node) object() *api.Node {
	return &api.Node{
		Meta: api.Meta{ID: n.id}, Role: swarm.NodeRoleWorker, Features: api.Features(), Status: swarm.NodeStatus{State: swarm.NodeStateReady},
		Spec: swarm.NodeSpec{Role: swarm.NodeRoleWorker, Availability: swarm.NodeAvailabilityActive}, Description: swarm.NodeDescription{Hostname: n.hostname},
		Machine: api.Machine{Boot: n.hostname, Hardware: cmp.Or(n.hardware, n.hostname)}, ReadySince: time.Now().UTC(),
	}
}

func (n *node) connected() bool { return n.lostAt.IsZero() }

func (n *node) run(ctx context.Context) {
	feed := n.w.Store.Watch(api.KindTask)
	defer feed.Close()
	for {
		feed.Take()
		for ctx.Err() == nil && n.step(ctx) {
		}
		wait := time.Hour
		n.w.locked(func() {
			timed := func(c *container) bool { return c.running && (c.fenced || !c.ends.IsZero()) }
			if !n.connected() && time.Since(n.lostAt) <= downAfter || slices.ContainsFunc(slices.Collect(maps.Values(n.containers)), timed) {
				wait = 2 * time.Second
			}
		})
		select {
		case <-ctx.Done():
			return
		case <-feed.Ready():
		case <-n.wake:
		case <-time.After(wait):
		}
	}
}

// step performs the simulated node's next pending action, and reports whether there was such an action.
func (n *node) step(ctx context.Context) bool {
	w, v := n.w, n.w.View()
	self, member := v.Nodes.Get(n.id)
	var act func()
	w.locked(func() {
		n.keepTime()
		down := member && self.Status.State == swarm.NodeStateDown
		switch {
		case !member || w.leaderless:
		case !n.connected() && !down && time.Since(n.lostAt) >= downAfter:
			act = func() {
				w.editNode(n.id, func(o *api.Node) { o.Status.State, o.DownSince = swarm.NodeStateDown, time.Now() })
			}
		case !n.connected():
		case down:
			act = func() {
				w.editNode(n.id, func(o *api.Node) {
					o.Status.State, o.DownSince, o.HostUp = swarm.NodeStateReady, time.Time{}, false
					o.ReadySince = time.Now().UTC()
				})
			}
		default:
			act = n.next(ctx, v)
		}
	})
	if act != nil {
		act()
	}
	return act != nil
}

// keepTime completes job tasks whose run time has passed, renews leases, and stops tasks whose leases have expired.
func (n *node) keepTime() {
	for id, c := range n.containers {
		switch {
		case !c.running:
		case !c.ends.IsZero() && !time.Now().Before(c.ends):
			n.end(c, swarm.TaskStateComplete, "")
		case c.fenced && !n.renew(id, c) && time.Now().After(c.lease):
			n.end(c, swarm.TaskStateShutdown, "exclusive: no lease")
		}
	}
}

func (n *node) renew(taskID string, c *container) bool {
	if !n.connected() || len(n.w.orchestrator.Renew(n.id, []string{taskID})) == 0 {
		return false
	}
	c.lease = time.Now().Add(api.DefaultLease)
	return true
}

// next returns the node's next action for the tasks in a cluster state, or nil if there is nothing to do. The
// action takes time, so the state may be outdated when the action takes effect.
func (n *node) next(ctx context.Context, v *store.View) func() {
	later := func(d time.Duration, effect func()) func() {
		return func() {
			if n.w.take(ctx, d) {
				n.w.locked(effect)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(n.containers)) {
		c := n.containers[id]
		t, listed := v.Tasks.Get(id)
		switch listed := listed && t.NodeID == n.id; { // a restored cluster may not have scheduled the task yet
		case c.running && (!listed || api.Terminal(t.Status.State) || !api.Before(t.ForNode().DesiredState, swarm.TaskStateShutdown)):
			return later(700*time.Millisecond, func() { n.end(c, swarm.TaskStateShutdown, "") })
		case !listed:
			delete(n.containers, id)
		case c.status.State != c.reported:
			status := c.status
			c.reported = status.State
			return func() { n.report(id, status) }
		}
	}
	for t := range v.Tasks.By(store.ByNode, n.id) {
		r, _ := v.Revisions.Get(t.Revision)
		if n.containers[t.ID] == nil {
			n.containers[t.ID] = &container{
				mounts: api.VolumeMounts(t.ServiceID, &r.Spec, t.Slot), volumes: t.HomeVolumes(), service: r.Spec.Name,
				exclusive: api.HasExclusiveLabel(&r.Spec), fenced: api.NeedsLease(&r.Spec), writesHA: api.HAVolume(&r.Spec) != "",
			}
			if api.Terminal(t.Status.State) { // record the exit, so that a later restore of the cluster does not start the task again
				n.containers[t.ID].status, n.containers[t.ID].reported = t.Status, t.Status.State
			} else if !api.Before(t.Status.State, swarm.TaskStateReady) { // the task is past READY but has no container, so the cluster was restored from a backup
				n.containers[t.ID].become(swarm.TaskStateFailed, "container was removed outside of shoal", 0)
				return func() {}
			}
		}
		switch c := n.containers[t.ID]; {
		case c.running || api.Terminal(c.status.State) || api.Terminal(t.Status.State):
		case !api.Before(t.DesiredState, swarm.TaskStateShutdown):
			return later(time.Millisecond, func() { n.end(c, swarm.TaskStateShutdown, "") })
		case c.status.State == "":
			return later(400*time.Millisecond, func() { n.create(t, c) })
		case t.DesiredState != swarm.TaskStateReady && (!c.fenced || n.renew(t.ID, c)):
			return later(100*time.Millisecond, func() { n.start(c, &r.Spec) })
		}
	}
	return nil
}

func (n *node) report(taskID string, status swarm.TaskStatus) {
	n.w.edit(func(tx *store.Tx) error {
		t, ok := tx.Tasks.Get(taskID)
		if !ok || t.NodeID != n.id || api.Terminal(t.Status.State) {
			return nil
		}
		t = api.Clone(t)
		t.SetStatus(status, nil)
		return tx.Put(t)
	})
}

func (c *container) become(state swarm.TaskState, err string, pid int) {
	had := c.status.ContainerStatus != nil
	c.status = swarm.TaskStatus{Timestamp: time.Now(), State: state, Err: err}
	if had || state == swarm.TaskStateReady {
		c.status.ContainerStatus = &swarm.ContainerStatus{ContainerID: "container", PID: pid}
	}
}

// create simulates volume.Executor.Create.
func (n *node) create(t *api.Task, c *container) {
	if n.broken {
		c.become(swarm.TaskStateRejected, "no such image", 0)
		return
	}
	for _, v := range t.HomeVolumes() {
		if loss := n.claim(v); loss != "" && !v.Arriving {
			c.become(swarm.TaskStateRejected, api.VolumeMissing(v.Name, n.id, loss), 0)
			return
		}
		if api.IsProjectFilesName(v.Name) && !v.Arriving {
			n.dir(v.Name) // The home node unpacks project files into their volume.
		}
	}
	for _, m := range c.mounts {
		n.dir(m.Name)
	}
	c.become(swarm.TaskStateReady, "", 0)
}

// start starts a simulated container. The container of a job runs for the duration given in its command.
func (n *node) start(c *container, spec *swarm.ServiceSpec) {
	if api.Terminal(c.status.State) {
		return
	}
	for _, v := range c.volumes {
		loss := n.claim(v)
		if d := n.dirs[v.Name]; v.Arriving && (d == nil || d.data == nil && d.arrived.IsZero()) {
			loss = cmp.Or(loss, api.VolumeRemoved)
		}
		if loss != "" {
			c.become(swarm.TaskStateFailed, api.VolumeMissing(v.Name, n.id, loss), 0)
			return
		}
	}
	n.checkStart(c)
	c.running = true
	c.become(swarm.TaskStateRunning, "", 42)
	n.write(c)
	if command := spec.TaskTemplate.ContainerSpec.Command; len(command) > 0 {
		d, _ := time.ParseDuration(command[0])
		c.ends = time.Now().Add(d)
	}
}

func (n *node) end(c *container, state swarm.TaskState, err string) {
	if !api.Terminal(c.status.State) {
		n.write(c)
		c.running = false
		c.become(state, err, 0)
	}
}

// lose disconnects a node from the cluster. The node's containers keep running.
func (w *world) lose(id string) {
	w.record.note("%s is cut off", id)
	w.locked(func() {
		n := w.nodes[id]
		if n.connected() {
			n.lostAt = time.Now()
		}
		for _, c := range n.containers {
			c.cutOff = true
		}
		n.wake.Notify()
	})
}

func (w *world) reconnect(id string) {
	w.record.note("%s is back", id)
	w.locked(func() {
		if n := w.nodes[id]; !n.left {
			n.lostAt = time.Time{}
			n.wake.Notify()
		}
	})
}

// crash makes all running containers of a node fail.
func (w *world) crash(id string) {
	w.record.note("containers on %s crash", id)
	w.locked(func() {
		n := w.nodes[id]
		for _, c := range n.containers {
			if c.running {
				n.end(c, swarm.TaskStateFailed, "task: non-zero exit (1)")
			}
		}
		n.wake.Notify()
	})
}
