package pointapi

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// Restore takes one step of giving a stack the data of a point, for the stack's deployment in progress.
func Restore(ctx context.Context, c *control.Control, stack string, step api.PointRestore) error {
	if err := mayTakeStep(c, stack, step.Deployment); err != nil {
		return err
	}
	// The caller's right to deploy the stack covers the volumes of its points.
	cluster, err := c.As(access.Caller{})
	if err != nil {
		return err
	}
	r := restorer{c: c, cluster: cluster, stack: stack, step: step}
	switch step.Step {
	case api.RestorePrepare:
		return r.prepare(ctx)
	case api.RestoreCommit:
		return r.commit(ctx)
	case api.RestoreCancel:
		return cancelRestore(ctx, cluster, step.Deployment)
	}
	return control.Invalid("Step %.50q: must be prepare, commit or cancel", step.Step)
}

type restorer struct {
	// c acts for the caller, and cluster with the rights of the leader.
	c, cluster *control.Control
	stack      string
	step       api.PointRestore
}

// find returns the step's point once it is complete.
func (r restorer) find(ctx context.Context) (*api.RestorePoint, error) {
	p, exists := r.c.View().RestorePoints.Get(r.step.Point)
	if !exists || p.Stack != r.stack || p.State == api.PointRemoving || p.State == api.PointReading {
		return nil, refuse("stack %s has no restore point %.50q: see 'shoal stack history %[1]s'", r.stack, r.step.Point)
	}
	p, err := awaitComplete(ctx, r.c, p.ID)
	if why, isSkipped := errors.AsType[skipped](err); isSkipped {
		return nil, refuse("the restore point is not complete: %v", why)
	}
	return p, err
}

func (r restorer) prepare(ctx context.Context) error {
	p, err := r.find(ctx)
	if err != nil {
		return err
	}
	restoration, err := r.restorationOf(p)
	if err != nil {
		return err
	}
	isRepeated := p.ReadBy == restoration.ID && hasBegun(r.c.View(), restoration.ID)
	if !isRepeated {
		if err := r.check(ctx, p); err != nil {
			return err
		}
	}
	if err := edit(ctx, r.c, p.ID, func(p *api.RestorePoint) { p.ReadBy = restoration.ID }); err != nil {
		return err
	}
	return restoration.Prepare(ctx, r.cluster, nil)
}

// check returns an error if a restore would fail, or would fill a disk on which the stack is still running.
func (r restorer) check(ctx context.Context, p *api.RestorePoint) error {
	if problem, _ := dataOfPoint(volumes.NewSurvey(r.c.View()), p).checkRestorable(p); problem != "" && p.Release != 0 {
		return refuse("%s", problem)
	}
	needed := map[string]uint64{}
	for _, part := range p.Volumes {
		needed[part.NodeID] += part.Bytes
	}
	for nodeID, answer := range inspect(ctx, r.c, []string{api.PointsVolume}, slices.Collect(maps.Keys(needed))) {
		const margin = 20 // The running services need a twentieth more.
		if bytes := needed[nodeID]; answer.Free < bytes+bytes/margin {
			return refuse("node %s needs %s of free disk space for the data, and has %s: free some space, and repeat the command",
				control.NodeName(r.c.View(), nodeID), size(bytes+bytes/margin), size(answer.Free))
		}
	}
	return nil
}

func (r restorer) commit(ctx context.Context) error {
	p, err := r.find(ctx)
	if err != nil {
		return err
	}
	restoration, err := r.restorationOf(p)
	if err != nil {
		return err
	}
	// Without a point of the present data, that data is set aside, where it does not expire.
	own, isSaved := r.c.View().RestorePoints.One(store.ByName, r.step.Deployment)
	restoration.Discard = isSaved && (own.State == api.PointStoring || own.State == api.PointComplete)
	entry := r.c.Caller().Entry("restore", string(api.KindRestorePoint), r.stack)
	entry.ID, entry.Stack = p.ID, r.stack
	for _, v := range restoration.Volumes {
		entry.Changes = append(entry.Changes, "volume "+v.Name+" from "+v.Source)
	}
	if err := r.c.Store.Update(ctx, func(tx *store.Tx) error { return audit.Record(tx, []api.AuditEntry{entry}) }); err != nil {
		return err
	}
	return restoration.Commit(ctx, r.cluster)
}

// restorationOf says which volume gets which part of a point.
func (r restorer) restorationOf(p *api.RestorePoint) (volumeapi.Restoration, error) {
	all := volumeapi.Restoration{ID: r.step.Deployment}
	restoreOf := func(part api.PointVolume) volumeapi.VolumeRestore {
		labels := map[string]string{api.StackLabel: r.stack}
		return volumeapi.VolumeRestore{
			Name: part.Name, Source: part.Name, Snapshot: part.Snapshot, NodeID: part.NodeID, Plan: api.PointsPlan(), Labels: labels,
		}
	}
	if p.Release != 0 {
		for _, part := range dataOfPoint(volumes.NewSurvey(r.c.View()), p).partsToRestore(p) {
			all.Volumes = append(all.Volumes, restoreOf(part))
		}
		return all, nil
	}
	preview, err := originalOf(r.c, r.stack)
	if err != nil {
		return all, err
	}
	for _, into := range r.step.Into {
		i := slices.IndexFunc(p.Volumes, func(part api.PointVolume) bool { return part.Name == into.From })
		if i < 0 || !belongsTo(preview, into) {
			return all, control.Invalid("Into: cannot copy volume %.100q to %.100q: must be a volume of the point, and one of the preview", into.From, into.To)
		}
		v := restoreOf(p.Volumes[i])
		v.Name = into.To
		if into.ProjectPath != "" {
			v.Labels[api.ProjectPathLabel] = into.ProjectPath
		}
		if original, exists := r.c.View().Volumes.One(store.ByName, into.From); exists {
			v.Hostnames = hostnamesIn(preview, original.Hostnames)
		}
		all.Volumes = append(all.Volumes, v)
	}
	return all, nil
}

// belongsTo reports whether a copy goes to a volume that only a preview environment can have.
func belongsTo(preview *api.StackPreview, into api.PointCopy) bool {
	files := api.ProjectMount{Source: into.ProjectPath, Preview: preview.ID}
	return api.IsPreviewVolume(preview.Stack, into.To) || into.To == api.ProjectFilesName(preview.Stack, files)
}

// hostnamesIn gives the services of a preview the hostnames under which the original's data was written.
func hostnamesIn(preview *api.StackPreview, original []api.DataHostname) (own []api.DataHostname) {
	for _, h := range original {
		if key, isOfStack := strings.CutPrefix(h.Service, preview.Of+"_"); isOfStack {
			h.Service = preview.Stack + "_" + key
			own = append(own, h)
		}
	}
	return own
}

// hasBegun reports whether a deployment's restore has an operation on some volume, or has completed one.
func hasBegun(v *store.View, deployment string) bool {
	for vol := range v.Volumes.All() {
		if op := vol.Operation; vol.RestoredBy == deployment || op != nil && op.Restoration == deployment {
			return true
		}
	}
	return false
}

// cancelRestore drops the data that a deployment has prepared. It fails if the deployment has begun to replace data.
func cancelRestore(ctx context.Context, cluster *control.Control, deployment string) error {
	if err := (volumeapi.Restoration{ID: deployment}).Withdraw(ctx, cluster); err != nil {
		return err
	}
	return dropUnfinishedPoint(ctx, cluster, deployment)
}
