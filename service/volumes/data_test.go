package volumes_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// write is the last thing that was written to some data, and so names all of it. nil is no data.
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

// includes reports whether data has all of some other.
func (w *write) includes(other *write) bool {
	for w != nil && w != other {
		w = w.before
	}
	return w == other
}

// dir is a volume of an engine.
type dir struct {
	data    *write
	torn    bool // it was read while a container wrote
	damaged bool
	version string
	arrived time.Time
	driver  string
	mounted bool // a disk is mounted on it
	hidden  bool // that disk has been missing

	// What the node has recorded next to the data.
	identity api.DataIdentity
	hadData  bool
	at       time.Time // of a replica
}

// first returns the write that some data began with.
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
		return api.VolumeEmptied
	}
	return ""
}

// assign gives a volume the identity that the leader has for it.
func (d *dir) assign(data api.DataIdentity) {
	next := d.identity.Adopt(data)
	if next.Line != d.identity.Line {
		d.hadData = false
	}
	d.identity = next
	d.hadData = d.hadData || d.data != nil && !next.IsUnset()
}

// claim is what volume.Executor does before a container is created or started. It returns why it must not be.
func (n *node) claim(v api.TaskVolume) string {
	d := n.dirs[v.Name]
	switch {
	case d == nil && v.Expected:
		return api.VolumeRemoved
	case d == nil || n.older:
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
	case d.loss() != "":
		f = api.VolumeFacts{Data: d.identity, Lost: d.loss()}
	default:
		f = api.VolumeFacts{Exists: true, HasData: d.data != nil && d.driver == "", Driver: d.driver, Data: d.identity, Mounted: d.mounted}
	}
	if r := n.dirs[copyPrefix+name]; r != nil && !n.older {
		f.Replica = &api.ReplicaFacts{Complete: r.version != "", Data: r.identity, At: r.at}
	} else if n.dirs[restorePrefix+name] != nil && !n.older {
		f.Replica = &api.ReplicaFacts{}
	}
	return f
}

const (
	copyPrefix    = "shoal-copy."
	restorePrefix = "shoal-restore."
)

// dir returns a volume, which it creates if there is none.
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

// homed returns a volume whose data the cluster looks after; nil if it does not.
func (w *world) homed(name string) *api.Volume {
	if v, ok := w.View().Volumes.One(store.ByName, name); ok && v.State == api.VolumeReady {
		return v
	}
	return nil
}

// write has a container write to its volumes. Containers do that whenever it matters: when they start and
// end, and before and after their data is read.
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
			// The record is restored or being verified, and this container may be that of a former home.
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

// checkStart fails the test unless a container finds the right data, and is alone with it.
func (n *node) checkStart(c *container) {
	w := n.w
	for _, m := range c.mounts {
		v, d, latest := w.homed(m.Name), n.dir(m.Name), w.latest[m.Name]
		if v == nil {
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
		}
		for _, other := range w.nodes {
			for _, o := range other.users(m.Name) {
				if other != n && !o.cutOff && !c.cutOff && !o.predatesRestore || c.exclusive && o.service == c.service {
					w.violation("%s starts on %s while %s writes volume %s on %s", c.service, n.id, o.service, m.Name, other.id)
				}
			}
		}
	}
}

// trash moves a directory with data of a volume to the trash. Unless something has gone wrong, it must not be needed.
func (n *node) trash(name, volume string) {
	d := n.dirs[name]
	if d == nil || d.data == nil || n.older || !n.w.wasRestored && len(n.w.destroyed[volume]) == 0 {
		n.discard(name, volume)
	}
	delete(n.dirs, name)
	if d != nil && d.data != nil && !n.older {
		n.dirs[api.TrashPrefix+volume+"."+api.NewID()] = &dir{data: d.data, torn: d.torn}
	}
}

// discard deletes a directory with data of a volume. That must be on some node's volume, or set aside.
func (n *node) discard(name, volume string) {
	gone := n.data(name)
	delete(n.dirs, name)
	if v, ok := n.w.View().Volumes.One(store.ByName, volume); !ok || v.State == api.VolumeRemoving {
		return
	}
	for _, other := range n.w.nodes {
		for at, d := range other.dirs {
			// A copy counts for another one, and while it is about to become the volume.
			kept := at == volume || strings.HasPrefix(at, volume+".until-") || at == copyPrefix+volume && name != volume
			if (kept || n.w.wasRestored && strings.HasPrefix(at, api.TrashPrefix)) && d.data.includes(gone) {
				return
			}
		}
	}
	// A failover may go to an older replica than this one, and the only newer data may be destroyed.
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

// removeByHand is "docker volume rm".
func (w *world) removeByHand(nodeID, name string) {
	w.record.note("%s: %s is removed by hand", nodeID, name)
	w.locked(func() {
		w.noteDestroyed(w.nodes[nodeID], name)
		delete(w.nodes[nodeID].dirs, name)
	})
}

// empty deletes the files of a volume, as when its disk is not mounted. It returns a function that brings them back.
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

// damage changes a file of a replica, which its node notices only when it checks all files.
func (w *world) damage(nodeID, volume string) {
	w.locked(func() { w.nodes[nodeID].dirs[copyPrefix+volume].damaged = true })
}

func (w *world) noteDestroyed(n *node, name string) {
	volume := strings.TrimPrefix(name, copyPrefix)
	w.destroyed[volume] = append(w.destroyed[volume], n.data(name))
}

// forgetData lets tasks start with an empty volume, as its user wants.
func (w *world) forgetData(name string) { w.locked(func() { delete(w.latest, name) }) }

// holders returns the nodes that have data under a name.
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
