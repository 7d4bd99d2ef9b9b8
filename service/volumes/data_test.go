package volumes_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// write represents the last write to a volume. It links to all earlier writes, so it identifies the volume's
// entire data. nil means no data.
type write struct {
	number int
	before *write
}

func (w *write) String() string {
	if w == nil {
		return "nothing"
	}
	return fmt.Sprint("write ", w.number)
}

// includes reports whether this volume data contains all writes of other.
func (w *write) includes(other *write) bool {
	for w != nil && w != other {
		w = w.before
	}
	return w == other
}

// dir is a simulated volume on a node's engine.
type dir struct {
	// hostPath is set if the directory is no volume, but a path of the node.
	hostPath *api.VolumeFacts

	data    *write
	torn    bool // the data was copied while a container was writing to it
	damaged bool
	version string
	arrived time.Time
	removed api.JobVolume // for data in the trash, the volume of the job that put it there
	driver  string
	mounted bool // a disk is mounted on the volume's directory
	hidden  bool // the disk that was mounted on the volume has been missing

	// The following fields are the metadata that the node stores next to the volume's data.
	identity api.DataIdentity
	hadData  bool
	at       time.Time // for a volume replica, the time of its data
	final    bool      // for a volume replica, the mark of an orderly stop
}

// first returns the first write in the history of a volume's data.
func (w *write) first() *write {
	for w != nil && w.before != nil {
		w = w.before
	}
	return w
}

// loss returns why a volume no longer has the data that its node has recorded.
func (d *dir) loss() string {
	if d != nil && d.hidden {
		return api.VolumeHidden
	}
	if d != nil && d.hadData && d.data == nil {
		return "the volume's directory was emptied"
	}
	return ""
}

// assign gives a simulated volume the data identity that the leader has recorded for the volume.
func (d *dir) assign(data api.DataIdentity) {
	next := d.identity.Adopt(data)
	if next.Line != d.identity.Line {
		d.hadData = false
	}
	d.identity = next
	d.hadData = d.hadData || d.data != nil && !next.IsUnset()
}

// claim simulates the volume check that volume.Executor runs before a container is created or started. It
// returns the reason why the container must not use the volume, or "".
func (n *node) claim(v api.TaskVolume) string {
	d := n.dirs[v.Name]
	switch {
	case d == nil && v.Expected:
		return api.VolumeRemoved
	case d == nil:
		return ""
	case v.Identified && d.identity.IsUnset() && d.data == nil:
		return api.VolumeRecreated
	case v.Identified && v.Data.Replaces(d.identity):
		return api.VolumeRolledBack
	}
	d.assign(v.Data)
	return d.loss()
}

// facts returns what a node reports about a volume.
func (n *node) facts(name string) (f api.VolumeFacts) {
	d := n.dirs[name]
	switch {
	case d == nil:
	case d.hostPath != nil:
		return *d.hostPath
	case d.loss() != "":
		f = api.VolumeFacts{Data: d.identity, Lost: d.loss()}
	default:
		f = api.VolumeFacts{Exists: true, HasData: d.data != nil && d.driver == "", Driver: d.driver, Data: d.identity, Mounted: d.mounted}
	}
	if r := n.dirs[copyPrefix+name]; r != nil {
		f.Replica = &api.ReplicaFacts{Complete: r.version != "", Data: r.identity, At: r.at, Final: r.final}
	} else if n.dirs[restorePrefix+name] != nil {
		f.Replica = &api.ReplicaFacts{}
	}
	return f
}

const (
	copyPrefix    = "shoal-copy."
	restorePrefix = "shoal-restore."
)

// dir returns a node's volume, and creates the volume if it does not exist.
func (n *node) dir(name string) *dir {
	if n.dirs[name] == nil {
		n.dirs[name] = &dir{}
	}
	return n.dirs[name]
}

func (n *node) data(name string) *write {
	if d := n.dirs[name]; d != nil {
		return d.data
	}
	return nil
}

func (n *node) users(name string) (all []*container) {
	for _, c := range n.containers {
		if c.running && slices.ContainsFunc(c.mounts, func(m api.VolumeMount) bool { return m.Name == name }) {
			all = append(all, c)
		}
	}
	return all
}

// homed returns the named volume if the cluster manages its data on a home node, and nil otherwise.
func (w *world) homed(name string) *api.Volume {
	if v, ok := w.View().Volumes.One(store.ByName, name); ok && v.State == api.VolumeReady {
		return v
	}
	return nil
}

// write makes a container write to its volumes. Simulated containers write at every critical moment: when
// they start and exit, and before and after their data is copied.
func (n *node) write(c *container) {
	w := n.w
	for _, m := range c.mounts {
		if !c.running || m.ReadOnly {
			continue
		}
		d := n.dir(m.Name)
		w.written++
		d.data = &write{number: w.written, before: d.data}
		d.hadData = !d.identity.IsUnset()
		switch v := w.homed(m.Name); {
		case c.predatesRestore, v == nil && c.cutOff && w.latest[m.Name] != nil:
			// The volume's record was just restored or is being verified, so this container may be running on
			// a former home node.
			if d.data.includes(w.latest[m.Name]) {
				w.latest[m.Name] = d.data
			}
		case v == nil || v.Home == n.id || v.Home == "":
			w.latest[m.Name] = d.data
		case !w.record.wasSetBack(m.Name):
			w.violation("a task writes volume %s on %s, and its home is %q", m.Name, n.id, v.Home)
		}
	}
}

func (w *world) violation(format string, args ...any) {
	w.record.note("VIOLATION: "+format, args...)
	w.t.Errorf(format, args...)
}

// checkStart fails the test unless a starting container finds the correct data in its volumes and no other
// container is using that data.
func (n *node) checkStart(c *container) {
	w := n.w
	for _, m := range c.mounts {
		v, d, latest := w.homed(m.Name), n.dir(m.Name), w.latest[m.Name]
		if v == nil {
			if m.ReadOnly {
				c.readsOwn = append(c.readsOwn, m.Name)
			}
			continue
		}
		w.record.note("%s starts %s with %v in %s", n.id, c.service, d.data, m.Name)
		earlier, arriving := w.record.wasSetBack(m.Name), v.Operation != nil && v.Operation.Phase == api.PhaseArriving
		if v.Home == n.id && !arriving {
			earlier, _ = w.record.allowEarlier(m.Name, false)
		}
		switch {
		case v.Home != n.id && !arriving && !c.cutOff:
			w.violation("%s starts on %s, and the home of volume %s is %q", c.service, n.id, m.Name, v.Home)
		case d.torn:
			w.violation("%s starts on %s with a part of volume %s", c.service, n.id, m.Name)
		case d.data == nil && latest != nil:
			w.violation("%s starts on %s with an empty volume %s", c.service, n.id, m.Name)
		case d.data != latest && !earlier:
			w.violation("%s starts on %s with %v in volume %s, not with %v", c.service, n.id, d.data, m.Name, latest)
		}
		if v.Home == n.id {
			w.latest[m.Name] = d.data
			for _, o := range n.users(m.Name) {
				o.readsOwn = slices.DeleteFunc(o.readsOwn, func(name string) bool { return name == m.Name })
			}
		}
		for _, other := range w.nodes {
			for _, o := range other.users(m.Name) {
				hasOtherData := o.predatesRestore || slices.Contains(o.readsOwn, m.Name)
				mustHaveStopped := !hasOtherData && (!o.cutOff && !c.cutOff || o.writesHA && c.writesHA)
				if other != n && mustHaveStopped || c.exclusive && o.service == c.service {
					w.violation("%s starts on %s while %s writes volume %s on %s", c.service, n.id, o.service, m.Name, other.id)
				}
			}
		}
	}
}

// trash moves a directory with a volume's data to the trash. Unless a fault has been injected, the trashed
// data must not be needed any more.
func (n *node) trash(name, volume string) {
	d := n.dirs[name]
	if d == nil || d.data == nil || !n.w.wasRestored && len(n.w.destroyed[volume]) == 0 {
		n.discard(name, volume)
	}
	delete(n.dirs, name)
	if d != nil && d.data != nil {
		n.dirs[api.TrashPrefix+volume+"."+api.NewID()] = &dir{data: d.data, torn: d.torn, removed: d.removed}
	}
}

// discard deletes a directory with a volume's data. It fails the test unless that data still exists in a
// volume on some node or has been set aside.
func (n *node) discard(name, volume string) {
	gone := n.data(name)
	delete(n.dirs, name)
	if v, ok := n.w.View().Volumes.One(store.ByName, volume); !ok || v.State == api.VolumeRemoving {
		return
	}
	for _, other := range n.w.nodes {
		for at, d := range other.dirs {
			// A volume replica counts as a surviving copy when another replica is deleted, and while the
			// replica is about to be promoted to the volume.
			kept := at == volume || strings.HasPrefix(at, volume+".until-") || at == copyPrefix+volume && name != volume
			if (kept || n.w.wasRestored && strings.HasPrefix(at, api.TrashPrefix)) && d.data.includes(gone) {
				return
			}
		}
	}
	// A failover may promote a replica that is older than the deleted one, and an injected fault may have
	// destroyed the only newer data.
	if n.w.record.wasSetBack(volume) && slices.ContainsFunc(n.w.destroyed[volume], func(w *write) bool { return w.includes(gone) }) {
		return
	}
	if gone != nil && !strings.HasPrefix(name, restorePrefix) {
		n.w.violation("%s deletes %s with %v, which is nowhere else", n.id, name, gone)
	}
}

// plant gives a node a volume with data, as if a container had written it.
func (w *world) plant(nodeID, name string) {
	w.locked(func() {
		w.written++
		w.latest[name] = &write{number: w.written}
		w.nodes[nodeID].dir(name).data = w.latest[name]
	})
}

// removeByHand simulates a user running "docker volume rm" on a node.
func (w *world) removeByHand(nodeID, name string) {
	w.record.note("%s: %s is removed by hand", nodeID, name)
	w.locked(func() {
		w.noteDestroyed(w.nodes[nodeID], name)
		delete(w.nodes[nodeID].dirs, name)
	})
}

// empty deletes the files of a volume, as happens when the volume's disk is not mounted. It returns a
// function that restores the files.
func (w *world) empty(nodeID, name string) (mount func()) {
	w.record.note("%s: %s is emptied", nodeID, name)
	var d, was dir
	at := &d
	w.locked(func() {
		if n := w.nodes[nodeID]; n.dirs[name] != nil {
			w.noteDestroyed(n, name)
			at = n.dirs[name]
			was = *at
			at.data, at.version = nil, ""
		}
	})
	return func() { w.locked(func() { at.data = was.data }) }
}

// damage corrupts a file in a volume replica. The replica's node notices the corruption only when it verifies
// all files.
func (w *world) damage(nodeID, volume string) {
	w.locked(func() { w.nodes[nodeID].dirs[copyPrefix+volume].damaged = true })
}

func (w *world) noteDestroyed(n *node, name string) {
	volume := strings.TrimPrefix(name, copyPrefix)
	w.destroyed[volume] = append(w.destroyed[volume], n.data(name))
}

// forgetData allows tasks to start with an empty volume without failing the test, for cases where the user
// has asked for that.
func (w *world) forgetData(name string) { w.locked(func() { delete(w.latest, name) }) }

// holders returns the nodes that have data in a volume with the given name.
func (w *world) holders(name string) (ids []string) {
	w.locked(func() {
		for id, n := range w.nodes {
			if n.data(name) != nil {
				ids = append(ids, id)
			}
		}
	})
	slices.Sort(ids)
	return ids
}
