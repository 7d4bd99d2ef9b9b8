package pointapi

import (
	"cmp"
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

// Restore gives a stack the data of a point, for the stack's deployment in progress. Each step can be repeated.
type Restore struct {
	Stack, Deployment, Point string
	// Into says which volumes of a preview environment get the data.
	Into []Copy
}

// Copy names a volume of a restore point, and the volume of a preview environment that gets its data.
type Copy struct {
	From, To string
	// ProjectPath is the relative path in the Compose project that the volume stands for, if there is one.
	ProjectPath string
}

// asCluster returns the rights for the work on volumes. The caller's right to deploy the stack covers the volumes of its points.
func (r Restore) asCluster(c *control.Control) (*control.Control, error) {
	if err := mayTakeStep(c, r.Stack, r.Deployment); err != nil {
		return nil, err
	}
	return c.As(access.Caller{})
}

// find returns the point once it is complete.
func (r Restore) find(ctx context.Context, c *control.Control) (*api.RestorePoint, error) {
	p, exists := c.View().RestorePoints.Get(r.Point)
	if !exists || p.Stack != r.Stack || p.State == api.PointRemoving || p.State == api.PointReading {
		return nil, refuse("stack %s has no restore point %.50q: see 'shoal stack history %[1]s'", r.Stack, r.Point)
	}
	p, err := awaitComplete(ctx, c, p.ID)
	if why, isSkipped := errors.AsType[skipped](err); isSkipped {
		return nil, refuse("the restore point is not complete: %v", why)
	}
	return p, err
}

// Prepare has the nodes read the point, next to the volumes. Nothing else changes.
func (r Restore) Prepare(ctx context.Context, c *control.Control) error {
	cluster, err := r.asCluster(c)
	if err != nil {
		return err
	}
	p, err := r.find(ctx, c)
	if err != nil {
		return err
	}
	restoration, err := r.restorationOf(c, p)
	if err != nil {
		return err
	}
	isRepeated := p.ReadBy == restoration.ID && hasBegun(c.View(), restoration.ID)
	if !isRepeated {
		if err := mayReplace(c, r.Stack, restoration); err != nil {
			return err
		}
		if err := checkRestore(ctx, c, p); err != nil {
			return err
		}
	}
	if err := edit(ctx, c, p.ID, func(p *api.RestorePoint) { p.ReadBy = restoration.ID }); err != nil {
		return err
	}
	return restoration.Prepare(ctx, cluster, nil)
}

// mayReplace returns an error if a restore replaces the data of a protected stack, and the caller may not do that. An
// external volume can belong to another stack than the one that is restored.
func mayReplace(c *control.Control, stack string, restoration volumeapi.Restoration) error {
	for _, restored := range restoration.Volumes {
		owner, action := stack, "replace the data of volume "+restored.Name
		if vol, exists := c.View().Volumes.One(store.ByName, restored.Name); exists {
			owner = vol.Labels[api.StackLabel]
		}
		if err := cmp.Or(c.MayOverrideProtection(stack, action), c.MayOverrideProtection(owner, action)); err != nil {
			return err
		}
	}
	return nil
}

// checkRestore returns an error if a restore would fail, or would fill a disk on which the stack is still running.
func checkRestore(ctx context.Context, c *control.Control, p *api.RestorePoint) error {
	if problem, _ := dataOfPoint(volumes.NewSurvey(c.View()), p).checkRestorable(p); problem != "" && p.Release != 0 {
		return refuse("%s", problem)
	}
	needed := map[string]uint64{}
	for _, part := range p.Volumes {
		needed[part.NodeID] += part.Bytes
	}
	for nodeID, answer := range inspect(ctx, c, []string{api.PointsVolume}, slices.Collect(maps.Keys(needed))) {
		const margin = 20 // The running services need a twentieth more.
		if bytes := needed[nodeID]; answer.Free < bytes+bytes/margin {
			return refuse("node %s needs %s of free disk space for the data, and has %s: free some space, and repeat the command",
				control.NodeName(c.View(), nodeID), size(bytes+bytes/margin), size(answer.Free))
		}
	}
	return nil
}

// Commit replaces the data of the volumes with that of the point.
func (r Restore) Commit(ctx context.Context, c *control.Control) error {
	cluster, err := r.asCluster(c)
	if err != nil {
		return err
	}
	p, err := r.find(ctx, c)
	if err != nil {
		return err
	}
	restoration, err := r.restorationOf(c, p)
	if err != nil {
		return err
	}
	// Without a point of the present data, that data is set aside, where it does not expire.
	own, isSaved := c.View().RestorePoints.One(store.ByName, r.Deployment)
	restoration.Discard = isSaved && (own.State == api.PointStoring || own.State == api.PointComplete)
	entry := c.Caller().Entry("restore", string(api.KindRestorePoint), r.Stack)
	entry.ID, entry.Stack = p.ID, r.Stack
	for _, v := range restoration.Volumes {
		entry.Changes = append(entry.Changes, "volume "+v.Name+" from "+v.Source)
	}
	if err := c.Store.Update(ctx, func(tx *store.Tx) error { return audit.Record(tx, []api.AuditEntry{entry}) }); err != nil {
		return err
	}
	return restoration.Commit(ctx, cluster)
}

// restorationOf says which volume gets which part of a point.
func (r Restore) restorationOf(c *control.Control, p *api.RestorePoint) (volumeapi.Restoration, error) {
	all := volumeapi.Restoration{ID: r.Deployment}
	restoreOf := func(part api.PointVolume) volumeapi.VolumeRestore {
		labels := map[string]string{api.StackLabel: r.Stack}
		return volumeapi.VolumeRestore{
			Name: part.Name, Source: part.Name, Snapshot: part.Snapshot, NodeID: part.NodeID, Plan: api.PointsPlan(), Labels: labels,
		}
	}
	if p.Release != 0 {
		for _, part := range dataOfPoint(volumes.NewSurvey(c.View()), p).partsToRestore(p) {
			all.Volumes = append(all.Volumes, restoreOf(part))
		}
		return all, nil
	}
	preview, err := originalOf(c, r.Stack)
	if err != nil {
		return all, err
	}
	for _, into := range r.Into {
		i := slices.IndexFunc(p.Volumes, func(part api.PointVolume) bool { return part.Name == into.From })
		if i < 0 || !belongsTo(preview, into) {
			return all, control.Invalid("cannot copy volume %.100q to %.100q: must be a volume of the point, and one of the preview", into.From, into.To)
		}
		v := restoreOf(p.Volumes[i])
		v.Name = into.To
		if into.ProjectPath != "" {
			v.Labels[api.ProjectPathLabel] = into.ProjectPath
		}
		if original, exists := c.View().Volumes.One(store.ByName, into.From); exists {
			v.Hostnames = hostnamesIn(preview, original.Hostnames)
		}
		all.Volumes = append(all.Volumes, v)
	}
	return all, nil
}

// belongsTo reports whether a copy goes to a volume that only a preview environment can have.
func belongsTo(preview *api.StackPreview, into Copy) bool {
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

// Cancel drops the data that the deployment has prepared. It fails if the deployment has begun to replace data.
func (r Restore) Cancel(ctx context.Context, c *control.Control) error {
	cluster, err := r.asCluster(c)
	if err != nil {
		return err
	}
	return cancelRestore(ctx, cluster, r.Deployment)
}

func cancelRestore(ctx context.Context, cluster *control.Control, deployment string) error {
	if err := (volumeapi.Restoration{ID: deployment}).Withdraw(ctx, cluster); err != nil {
		return err
	}
	return dropUnfinishedPoint(ctx, cluster, deployment)
}
