package backups

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// replaceLostNodes removes the nodes that do not return to a restored cluster, and marks their data as awaited. It can
// be repeated, because no task has started yet.
func (r *restorer) replaceLostNodes(ctx context.Context) error {
	answers := r.askNodes(ctx)
	v := r.View()
	remains := map[string]bool{}
	var lost []*api.Node
	for n := range v.Nodes.All() {
		_, hasAnswered := answers[n.ID]
		switch name := control.NodeName(v, n.ID); {
		case n.ID == r.self:
		case hasAnswered:
			remains[n.ID] = true
			r.note("node %s is still there, and keeps its data", name)
		case n.Stays() || n.Metered():
			remains[n.ID] = true
			r.note("node %s does not answer, but is expected to be offline at times, so its data was not restored", name)
		default:
			lost = append(lost, n)
			r.note("the backup's node %s does not answer, and was removed from the cluster", name)
		}
	}
	delete(answers, r.self)
	// The volumes come first, because the removal of a node may cause a failover.
	for _, name := range r.dataNames() {
		if err := r.Store.Update(ctx, func(tx *store.Tx) error { return r.resetVolume(tx, name, remains, answers) }); err != nil {
			return err
		}
	}
	for _, n := range lost {
		if err := r.removeNode(ctx, n.ID); err != nil {
			return err
		}
	}
	return r.Store.Update(ctx, func(tx *store.Tx) error { return errors.Join(dropLostPoints(tx, remains), r.standIn(tx)) })
}

// dropLostPoints deletes the restore points whose data was on the disk of a lost node.
func dropLostPoints(tx *store.Tx, remains map[string]bool) (err error) {
	for _, point := range slices.Collect(tx.RestorePoints.All()) {
		if slices.ContainsFunc(point.Volumes, func(v api.PointVolume) bool { return !remains[v.NodeID] }) {
			err = errors.Join(err, tx.Delete(api.KindRestorePoint, point.ID))
		}
	}
	return err
}

// askNodes returns what the nodes have of the cluster's volumes. It waits until all have answered, or had time to connect.
// This node is asked, too: until it has connected, its record has the hostname of the lost manager, which standIn must not see.
func (r *restorer) askNodes(ctx context.Context) api.VolumeAnswers {
	r.step("looking for the cluster's other nodes", 0)
	names := r.dataNames()
	answers := api.VolumeAnswers{}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	notify.Until(ctx, time.Second, func() bool {
		var silent []string
		for n := range r.View().Nodes.All() {
			if _, hasAnswered := answers[n.ID]; !hasAnswered {
				silent = append(silent, n.ID)
			}
		}
		if len(silent) > 0 {
			maps.Copy(answers, r.Volumes.InspectVolumes(ctx, names, false, silent...))
		}
		return len(answers) >= r.View().Nodes.Len()
	})
	return answers
}

// dataNames returns the names of all data that the state or the backup knows of.
func (r *restorer) dataNames() []string {
	names := slices.Clone(r.backup.Absent)
	for vol := range r.View().Volumes.All() {
		names = append(names, vol.Name)
	}
	for _, d := range r.backup.Data {
		names = append(names, d.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// resetVolume decides where a volume gets its data from. Data on a node that remains is newer than any backup.
func (r *restorer) resetVolume(tx *store.Tx, name string, remains map[string]bool, answers api.VolumeAnswers) error {
	survey := volumes.NewSurvey(&tx.View)
	u := survey.Volume(name)
	_, isSaved := r.backup.data(name)
	isAbsent := slices.Contains(r.backup.Absent, name)
	switch {
	case u == nil && !isAbsent:
		return nil // It was removed while the backup ran.
	case u == nil:
		u = survey.Add(name)
	case u.State == api.VolumeShared, remains[u.Home]:
		return nil
	}
	for nodeID, f := range answers.Of(name) {
		if f.Replica != nil || f.HasData && !f.Data.IsUnset() {
			r.note("volume %s was not restored, because node %s has its data or a replica", name, survey.Nodes.Name(nodeID))
			return nil
		}
	}
	// A volume that is left out of full backups may have backups of its own.
	if isSaved || isAbsent || u.Awaited || u.Created && u.Backup != nil {
		u.Await(r.Now())
		return u.Put(tx)
	}
	if u.Created && len(u.Users) > 0 && !u.IsPreviewData() {
		r.note("volume %s starts empty, because it was left out of the backup", name)
	}
	if u.Type == api.DataProjectFiles || len(u.Users) == 0 {
		return deleteVolume(tx, u)
	}
	u.Await(r.Now())
	u.Awaited, u.State, u.Data, u.Identified = false, api.VolumeLocating, api.DataIdentity{}, false
	return u.Put(tx)
}

func deleteVolume(tx *store.Tx, u *volumes.Use) error {
	if u.Version == 0 {
		return nil
	}
	return tx.Delete(api.KindVolume, u.ID)
}

// removeNode removes a node with its tasks, which would otherwise count as running until the node's timeout.
func (r *restorer) removeNode(ctx context.Context, id string) error {
	var taskIDs []string
	for t := range r.View().Tasks.By(store.ByNode, id) {
		taskIDs = append(taskIDs, t.ID)
	}
	// The node goes last, so that the next leader finds it and its remaining tasks.
	if err := r.Store.UpdateEach(ctx, taskIDs, dropTask); err != nil {
		return err
	}
	return r.Store.Update(ctx, func(tx *store.Tx) error {
		if _, exists := tx.Nodes.Get(id); !exists {
			return nil
		}
		return tx.Delete(api.KindNode, id)
	})
}

// standIn lets this node run all services, also those whose placement constraints ask for a lost node.
func (r *restorer) standIn(tx *store.Tx) error {
	self, exists := tx.Nodes.Get(r.self)
	if !exists {
		return nil
	}
	self = api.Clone(self)
	if self.Spec.Availability != swarm.NodeAvailabilityActive {
		self.Spec.Availability = swarm.NodeAvailabilityActive
		r.note("this node was drained or paused, and is now active")
	}
	nodes := slices.Collect(tx.Nodes.All())
	for s := range tx.Services.All() {
		allows := func(n *api.Node) bool { return meetsConstraints(&s.Spec, n) }
		if !api.Global(s.Spec.Mode) && !slices.ContainsFunc(nodes, allows) && !self.StandsIn() {
			self.Spec.Labels = withLabel(self.Spec.Labels, api.StandInLabel, "true")
			r.note("this node runs the services that are constrained to other nodes, such as %s, until you remove its label %s",
				s.Spec.Name, api.StandInLabel)
		}
	}
	return tx.Put(self)
}

func meetsConstraints(spec *swarm.ServiceSpec, n *api.Node) bool {
	if spec.TaskTemplate.Placement == nil {
		return true
	}
	constraints, _ := scheduler.ParseConstraints(spec.TaskTemplate.Placement.Constraints) // They were validated when they were stored.
	return scheduler.Allow(constraints, n)
}

// withLabel returns a copy of labels with one more.
func withLabel(labels map[string]string, key, value string) map[string]string {
	changed := map[string]string{}
	maps.Copy(changed, labels)
	changed[key] = value
	return changed
}

func nodesUp(v *store.View) []*api.Node {
	return slices.DeleteFunc(slices.Collect(v.Nodes.All()), func(n *api.Node) bool { return n.Status.State != swarm.NodeStateReady })
}
