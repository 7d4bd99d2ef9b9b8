package volumes_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// This file simulates the volume jobs of package task/volume, using the test's model of volume data.

type backup struct {
	api.VolumeSnapshot
	data *write
}

var errLost = errdefs.ErrUnavailable.WithMessage("no connection")

// InspectVolumes implements control.VolumeNodes.
func (w *world) InspectVolumes(ctx context.Context, names []string, _ bool, only ...string) api.VolumeAnswers {
	answers := api.VolumeAnswers{}
	w.locked(func() {
		for id, n := range w.nodes {
			_, member := w.View().Nodes.Get(id)
			if !member || !n.connected() || n.mute || len(only) > 0 && !slices.Contains(only, id) {
				continue
			}
			answer := api.NodeVolumes{Volumes: map[string]api.VolumeFacts{}, Free: 1 << 30, Reserve: 1 << 20}
			if n.full && !n.hidesFull {
				answer.Free = 0
			}
			if len(names) == 0 {
				n.addInventory(&answer)
			}
			for _, name := range names {
				answer.Volumes[name] = n.facts(name)
			}
			answers[id] = answer
		}
	})
	w.take(ctx, 50*time.Millisecond)
	return answers
}

func (n *node) addInventory(answer *api.NodeVolumes) {
	for name, d := range n.dirs {
		if _, _, ok := api.ParseAsideName(name); ok {
			answer.Aside = append(answer.Aside, name)
		} else if volume, ok := strings.CutPrefix(name, restorePrefix); ok {
			answer.Volumes[volume] = n.facts(volume)
		} else if rest, ok := strings.CutPrefix(name, api.TrashPrefix); ok {
			volume, _, _ := strings.Cut(rest, ".")
			entry := api.TrashEntry{Name: name, Volume: volume, Hostnames: d.removed.Hostnames, ScheduledTo: d.removed.ScheduledTo}
			answer.Trash = append(answer.Trash, entry)
		} else if volume, isReplica := strings.CutPrefix(name, copyPrefix); isReplica || !d.identity.IsUnset() {
			answer.Volumes[volume] = n.facts(volume)
		}
	}
}

// RunVolumeJob implements control.VolumeNodes. A canceled job may still take effect.
func (w *world) RunVolumeJob(ctx context.Context, nodeID string, job api.VolumeJob, _ func(uint64)) (r api.JobResult, err error) {
	if job.Kind == api.JobWatchPath {
		return r, w.watchPath(ctx, nodeID, job)
	}
	switch job.Kind { // The nodes of the model make no last rounds.
	case api.JobStandBy:
		<-ctx.Done()
		return r, ctx.Err()
	case api.JobAwaitLastRound:
		return r, nil
	}
	n, turns := w.nodes[nodeID], map[string]int{}
	possible := func(done bool) error {
		if !n.connected() || job.To != "" && !w.nodes[job.To].connected() {
			return errLost
		}
		if w.fault != nil {
			return w.fault(nodeID, job, done)
		}
		return nil
	}
	w.locked(func() {
		if err = possible(false); err != nil || job.Kind == api.JobBackup || job.Kind == api.JobListBackup {
			return
		}
		at := n
		if job.Kind == api.JobSend {
			at, err = w.nodes[job.To], n.maySend(job)
		}
		for _, v := range job.Volumes {
			if err == nil {
				at.turn[v.Name]++
				turns[v.Name] = at.turn[v.Name]
			}
		}
	})
	if err != nil {
		w.take(ctx, 10*time.Millisecond)
		return r, err
	}
	if !w.take(ctx, max(time.Second, job.Continuous)) && w.record.intN(2) == 0 {
		return r, ctx.Err()
	}
	w.locked(func() {
		if to := w.nodes[job.To]; to != nil && (!n.connected() || !to.connected() || to.turn[job.Volumes[0].Name] != turns[job.Volumes[0].Name]) {
			err = errLost
		} else if r, err = n.do(job); err == nil {
			err = possible(true)
		}
		w.record.note("%s: job %s of %s %s: %v", nodeID, job.Kind, job.Volumes[0].Name, job.To, err)
	})
	if job.Continuous > 0 {
		r.Replication = &api.ReplicationReport{Period: job.Continuous, Rounds: 1, Lag: reportedLag}
		w.locked(func() { r.Replication.Problem = w.replicationProblem })
	}
	return r, err
}

func (n *node) do(job api.VolumeJob) (r api.JobResult, err error) {
	name := job.Volumes[0].Name
	if err := n.mayGiveUp(job); err != nil {
		return r, err
	}
	switch job.Kind {
	case api.JobAdoptFiles: // The model keeps written files in their volume from the start.
	case api.JobIdentify:
		if n.dirs[name] == nil {
			return r, errors.New("volume " + name + " is gone from its engine")
		}
		n.dirs[name].assign(job.Volumes[0].Data)
		r.Data = n.dirs[name].identity
	case api.JobSend:
		return n.send(job)
	case api.JobActivate:
		return n.activate(job)
	case api.JobDropCopy:
		n.remove(copyPrefix+name, job)
		n.discard(restorePrefix+name, name)
	case api.JobKeepAsCopy:
		if err = n.unused(name); err == nil && n.data(name) != nil {
			n.trash(copyPrefix+name, name)
			identity := n.dirs[name].identity
			if job.BeginsGeneration {
				identity = identity.Adopt(job.Volumes[0].Data)
			}
			n.dirs[copyPrefix+name] = &dir{data: n.data(name), version: job.Version, identity: identity, at: job.Until}
		}
		if err == nil {
			delete(n.dirs, name)
		}
		if n.dir(copyPrefix+name).version == job.Version {
			r.Bytes = map[string]uint64{name: 1}
		}
	case api.JobSetAside:
		if r.Aside, err = n.setAside(name, job.Until); err == nil && len(n.users(name)) == 0 {
			delete(n.dirs, name)
		}
	case api.JobDelete:
		if err = n.unused(name); err == nil {
			n.remove(name, job)
		}
	case api.JobBackup:
		if n.dirs[name] == nil || n.dirs[name].loss() != "" {
			return r, errors.New("volume " + name + " is gone from its engine")
		}
		return n.backUp(job), nil
	case api.JobListBackup:
		for _, b := range n.w.backups[name] {
			r.Snapshots = append(r.Snapshots, b.VolumeSnapshot)
		}
	case api.JobRestore:
		for _, b := range n.w.backups[job.Source] {
			if job.Snapshot == "" || job.Snapshot == b.ID {
				n.dirs[restorePrefix+name], r.Snapshots = &dir{data: b.data, version: job.Version}, []api.VolumeSnapshot{b.VolumeSnapshot}
			}
		}
		if r.Snapshots == nil {
			err = errors.New("no such backup")
		}
	}
	return r, err
}

// mayGiveUp returns an error if a volume job would discard data that the leader does not know about.
func (n *node) mayGiveUp(job api.VolumeJob) error {
	v := job.Volumes[0]
	names := map[api.JobKind][]string{
		api.JobDropCopy: {copyPrefix + v.Name}, api.JobKeepAsCopy: {v.Name, copyPrefix + v.Name}, api.JobSetAside: {v.Name}, api.JobDelete: {v.Name},
	}
	for _, name := range names[job.Kind] {
		d := n.dirs[name]
		isIncompleteReplica := d != nil && name != v.Name && d.version == ""
		if d != nil && !job.Purge && !isIncompleteReplica && v.Data.Misses(d.identity) {
			return errors.New(name + " has data that the cluster does not know yet")
		}
	}
	return nil
}

func (n *node) remove(name string, job api.VolumeJob) {
	if d := n.dirs[name]; d != nil {
		d.removed = job.Volumes[0]
	}
	if job.Purge {
		n.discard(name, job.Volumes[0].Name)
	} else {
		n.trash(name, job.Volumes[0].Name)
	}
}

func (n *node) unused(name string) error {
	if len(n.users(name)) > 0 {
		return errdefs.ErrUnavailable.WithMessage("volume " + name + " is in use by a container")
	}
	return nil
}

// read returns a snapshot of a volume's data. The volume's containers keep writing afterwards.
func (n *node) read(name string) *write {
	data := n.data(name)
	for _, c := range n.users(name) {
		n.write(c)
	}
	return data
}

func (n *node) maySend(job api.VolumeJob) error {
	for _, v := range job.Volumes {
		if n.dirs[v.Name] == nil || n.dirs[v.Name].loss() != "" {
			return errors.New("volume " + v.Name + " is gone from its engine")
		}
		if err := n.unused(v.Name); err != nil && job.Final {
			return err
		}
		if err := volumes.PermitCopy(n.w.View(), api.CopyPermission{Volume: v.Name, From: n.id}, job.To); err != nil {
			return errdefs.ErrUnavailable.WithMessage(err.Error())
		}
	}
	return nil
}

func (n *node) send(job api.VolumeJob) (r api.JobResult, err error) {
	if err := n.maySend(job); err != nil {
		return r, err
	}
	if job.Version == "" {
		job.Version = api.NewID()
	}
	to := n.w.nodes[job.To]
	if to.full {
		to.refusals++
		to.dir(copyPrefix + job.Volumes[0].Name) // The other volumes of a group may have arrived in part.
		return r, api.WithCode(errors.New("no space left on device"), api.ReasonNoRoomForReplica)
	}
	r.Bytes = map[string]uint64{}
	for _, v := range job.Volumes {
		if err := to.mayReceive(v.Name, n.dirs[v.Name], job.Guarded); err != nil {
			return r, err
		}
	}
	for _, v := range job.Volumes {
		to.discard(copyPrefix+v.Name, v.Name)
		replica := &dir{data: n.read(v.Name), torn: !job.Pause && n.unused(v.Name) != nil, version: job.Version}
		replica.identity = n.dirs[v.Name].identity
		if job.Pause || job.Final || job.Guarded {
			replica.at = time.Now()
		}
		to.dirs[copyPrefix+v.Name] = replica
		if replica.data != nil {
			r.Bytes[v.Name] = 1
		}
	}
	return r, nil
}

// mayReceive returns an error if a node's volume replica must not be overwritten. In this model, data that
// has started again from empty counts as having shrunk.
func (n *node) mayReceive(name string, source *dir, guarded bool) error {
	replica := n.dirs[copyPrefix+name]
	switch {
	case replica == nil || replica.data == nil:
	case source.identity.Misses(replica.identity):
		return errors.New("the replica has data that the cluster does not know yet")
	case !source.identity.IsUnset() && (replica.identity.Line != source.identity.Line || !replica.identity.IsUnset() && !replica.identity.Related(source.identity)):
		n.trash(copyPrefix+name, name)
	case !guarded || replica.data.first() == source.data.first():
	default:
		n.trash(copyPrefix+name, name)
	}
	return nil
}

func (n *node) activate(job api.VolumeJob) (r api.JobResult, err error) {
	prefix, version := copyPrefix, job.Version
	if job.Restored {
		prefix = restorePrefix
	}
	from := func(name string) string { return cmp.Or(job.Undelete, prefix+name) }
	var due []api.JobVolume
	for _, v := range job.Volumes {
		own, next := n.dirs[v.Name], n.dirs[from(v.Name)]
		switch err := n.unused(v.Name); {
		case err != nil:
			return r, err
		case own != nil && own.arrived.Equal(job.Until):
		case job.Undelete != "" && next != nil:
			due = append(due, v)
		case job.Undelete != "" && n.dirs[api.AsideName(v.Name, job.Until)] == nil:
			return api.JobResult{NothingToUndelete: true}, nil
		case next == nil || next.version == "" || next.damaged:
			return r, errors.New("the copy of volume " + v.Name + " cannot be used")
		case version != "" && next.version != version:
			return r, errors.New("the copy of volume " + v.Name + " is of another moment")
		default:
			due, version = append(due, v), next.version
		}
	}
	for _, v := range due {
		name := v.Name
		if _, err := n.setAside(name, job.Until); err != nil {
			return r, err
		}
		next := n.dirs[from(name)]
		n.checkPromotion(name, next)
		n.dirs[name], n.dirs[from(name)] = &dir{data: next.data, torn: next.torn, arrived: job.Until}, &dir{}
		delete(n.dirs, job.Undelete)
		n.dirs[name].assign(v.Data)
	}
	for _, v := range job.Volumes {
		if n.dirs[api.AsideName(v.Name, job.Until)] != nil {
			r.Aside = append(r.Aside, v.Name)
		}
	}
	return r, nil
}

// checkPromotion fails the test if a failover undoes a restore, unless a user has forced it.
func (n *node) checkPromotion(name string, replica *dir) {
	v := n.w.volume(name)
	if op := v.Operation; op == nil || op.Kind != api.OperationFailover || slices.Contains(n.w.forced, op.ID) {
		return
	}
	if replica.identity.Line != v.Data.Line && v.Data.Replaces(replica.identity) {
		n.w.violation("%s promotes a replica of volume %s from before the volume got other data", n.id, name)
	}
}

func (n *node) setAside(name string, until time.Time) (aside []string, err error) {
	to := api.AsideName(name, until)
	if n.data(name) != nil {
		if err := n.unused(name); err != nil {
			return nil, err
		}
		if n.data(to) != nil {
			return nil, errors.New("rename to " + to + ": directory not empty")
		}
		n.dirs[to] = n.dirs[name]
		delete(n.dirs, name)
	}
	if n.dirs[to] != nil {
		aside = []string{name}
	}
	return aside, nil
}
