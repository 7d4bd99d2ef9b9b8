package volumes

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	taskIDLabel    = "com.docker.swarm.task.id"
	serviceIDLabel = "com.docker.swarm.service.id"
)

// watchEngines returns the hook that follows what databases read and write.
func (a *area) watchEngines(r *play.Run) func(*world.Host, engine.Event) {
	return func(h *world.Host, event engine.Event) {
		switch event.Kind {
		case engine.Opened:
			a.checkFencing(r, h, event)
			a.opened(r, h, event)
		case engine.Wrote:
			a.wrote(h, event)
		case engine.Exited:
			a.exited(h, event.Container)
		case engine.VolumeCreated:
			_, hasHome := r.State().Volumes.One(store.ByName, event.Volume)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.unprotected[mountOf{h.Name, event.Volume}] = !hasHome
		case engine.VolumeRemoved:
			if strings.HasPrefix(event.Volume, api.TrashPrefix) {
				a.trashEmptied(r, h)
			}
		}
	}
}

// opened checks the records that a database has found in a volume.
func (a *area) opened(r *play.Run, h *world.Host, event engine.Event) {
	c, view := event.Container, r.State()
	others := writersOn(h, event.Volume)
	task, isKnown := view.Tasks.Get(c.Labels[taskIDLabel])
	hasHome := isKnown && slices.ContainsFunc(task.HomeVolumes(), func(v api.TaskVolume) bool { return v.Name == event.Volume })

	a.mu.Lock()
	defer a.mu.Unlock()
	mount := mountOf{c.ID, event.Volume}
	isPromised := a.promised[mountOf{c.Labels[serviceIDLabel], event.Volume}]
	if !hasHome && !a.writers[mount] && !isPromised {
		return
	}
	// A restored cluster may not know yet where the volume is.
	if isPromised && isKnown && !hasHome && !hasHappened(r, play.StateReplaced) {
		r.Violationf(dataChecker, "container %s writes volume %s on %s, but the volume has no home node", c.Name, event.Volume, h.Name)
	}
	a.writers[mount] = true
	l := a.ledger(event.Volume)
	r.Tracef("%s: container %s finds %s in volume %s", h.Name, c.Name, describe(event.Records), l.name)
	if isKnown {
		l.checkOneWriter(r, view, task, c, others)
	}
	if l.abandoned[h] && homeOf(r, l.name) != h {
		r.Reach("event: a task started on a former home node that is cut off")
		return
	}
	if failedOverInOldCluster(h, l.name) {
		r.Reach("event: a former manager failed a volume over to itself")
		if lost := missing(l.replicas[h], event.Records); len(lost) > 0 && !l.damage.happenedSince(time.Time{}) {
			r.Violationf(dataChecker, "container %s started on %s without %s of its replica of volume %s", c.Name, h.Name, describe(lost), l.name)
		}
		l.abandoned[h] = true
		return
	}
	if lost := missing(l.current, event.Records); len(lost) > 0 && !l.mayStartWithout(r, c) {
		r.Violationf(dataChecker, "container %s started on %s without %s of volume %s, which were on %s",
			c.Name, h.Name, describe(lost), l.name, l.host.Name)
	}
	if h != l.host || !slices.Equal(l.current, event.Records) {
		l.abandon(h, event.Records)
	}
	l.serviceID = c.Labels[serviceIDLabel]
	if l.needsBallast && len(event.Records) == 0 {
		addBallast(event.Path)
	}
	l.needsBallast = false
}

// mayStartWithout reports whether the manual allows a container to start without the current records.
func (l *ledger) mayStartWithout(r *play.Run, c engine.Container) bool {
	restored := hasHappened(r, play.StateReplaced)
	// Removing a service and its Docker volume is a documented way to reset the service.
	isReset := l.damage.removed && (restored || c.Labels[serviceIDLabel] != l.serviceID)
	return isReset || restored && l.missedByRestore || l.lossAccepted(r)
}

// failedOverInOldCluster reports whether a former manager, which does not know of a restore yet, has promoted its own
// replica of a volume as the volume's labels allow. The commit hooks do not see that failover.
func failedOverInOldCluster(h *world.Host, volume string) bool {
	own := h.OwnState()
	if !h.IsOutsider() || own == nil {
		return false
	}
	v, ok := own.Volumes.One(store.ByName, volume)
	return ok && v.Home == h.NodeID() && !v.Settings().Manual && v.Outcome != nil && v.Outcome.Kind == api.OperationFailover
}

func (a *area) wrote(h *world.Host, event engine.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.writers[mountOf{event.Container.ID, event.Volume}] {
		return
	}
	l := a.ledger(event.Volume)
	l.owed[event.Record] = time.Now()
	if h == l.host {
		l.current = append(l.current, event.Record)
	}
}

func (a *area) exited(h *world.Host, c engine.Container) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range c.Mounts {
		if a.writers[mountOf{c.ID, m.Volume}] && a.ledger(m.Volume).host == h {
			a.ledger(m.Volume).exitedAt = time.Now()
		}
	}
}

// containersOn returns the containers of a host that mount a volume, whether or not they run.
func containersOn(h *world.Host, volume string) []engine.Container {
	return slices.DeleteFunc(h.Engine.Containers(), func(c engine.Container) bool {
		return !slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Volume == volume })
	})
}

// writersOn returns the running databases that write to a volume on a host.
func writersOn(h *world.Host, volume string) []engine.Container {
	return slices.DeleteFunc(containersOn(h, volume), func(c engine.Container) bool {
		writes := slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Volume == volume && m.Writable })
		return !c.Running || c.App.Kind != engine.DB || !writes
	})
}

// homeOf returns the host that the cluster names as the home of a volume, or nil.
func homeOf(r *play.Run, volume string) *world.Host {
	v, ok := r.State().Volumes.One(store.ByName, volume)
	if !ok {
		return nil
	}
	return r.HostOfNode(v.Home)
}
