// Package pointapi makes the restore points of stacks, gives stacks their data back, and removes old points.
package pointapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// Feature returns the endpoints for restore points, and the job that completes and removes them.
func Feature() feature.Feature {
	list := func(ctx context.Context, c *control.Control, in feature.Path) ([]api.PointStatus, error) {
		return List(ctx, c, in.Ref)
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Handle(endpoint.RestorePoints, list),
			feature.SubmitFor(endpoint.MakeRestorePoint, makeForClient),
		},
		NodeCalls: []feature.NodeCall{feature.AnswerFromNode(PermitCall, answerPermit)},
		Jobs:      []feature.Job{{Name: "restore points", Run: Run}, {Name: "restore point moves", Run: RunMoves}},
	}
}

// makeForClient is Make for the points that precede a deployment. Only the leader makes those of the deployment itself.
func makeForClient(ctx context.Context, c *control.Control, stack string, r api.PointRequest) (api.PointResult, error) {
	if r.Purpose != api.PointForOneOff && r.Purpose != api.PointForBuild {
		invalid := control.Invalid("Purpose %.50q: must be %s or %s", r.Purpose, api.PointForOneOff, api.PointForBuild)
		return api.PointResult{}, cmp.Or(c.May(access.Update, access.Services, "", stack), invalid)
	}
	return Make(ctx, c, stack, r)
}

func refuse(format string, args ...any) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...))
}

// isInProgress reports whether the deployment with an ID has no result yet.
func isInProgress(v *store.View, id string) bool {
	d, ok := v.Deployments.One(store.ByName, id)
	return ok && !d.Status.HasEnded()
}

// mayTakeStep returns an error unless the caller may deploy a stack, and the deployment with an ID is in progress.
func mayTakeStep(c *control.Control, stack, deployment string) error {
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return err
	}
	d := deployments.InProgress(c.View(), stack)
	if d == nil || d.Status.ID != deployment {
		return refuse("Deployment %.50q is not the deployment of stack %s that is in progress", deployment, stack)
	}
	// The restore of a backup has the ID of its deployment, and the cluster has chosen that ID.
	if d.Status.Backup == "" && isForeignID(c.View(), stack, deployment) {
		return refuse("ID %s of the deployment is already in use: choose a random ID", deployment)
	}
	return nil
}

// isForeignID reports whether the ID of a deployment also names another stack's point, or another restore. Clients choose
// that ID, and the steps look up points and volume operations by it, with all rights.
func isForeignID(v *store.View, stack, id string) bool {
	for p := range v.RestorePoints.All() {
		if p.Stack != stack && (p.Deployment == id || p.ReadBy == id) {
			return true
		}
	}
	_, isRestore := v.Restores.Get(id)
	return isRestore
}

// originalOf returns the stack whose data a preview environment may copy for the caller.
func originalOf(c *control.Control, stack string) (*api.StackPreview, error) {
	p, ok := c.View().StackPreviews.One(store.ByName, stack)
	if !ok || !p.HasData {
		return nil, refuse("stack %s is not a preview environment with data: deploy it with --preview and --with-data", stack)
	}
	return p, c.MayReadData(p.Of)
}

var errRemoved = errors.New("the restore point was removed")

// edit changes a stored point, unless the point is being removed. Points are internal data of the managers, so the
// transaction does not go through the guard that checks client requests.
func edit(ctx context.Context, c *control.Control, id string, change func(*api.RestorePoint)) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		p, ok := tx.RestorePoints.Get(id)
		if !ok || p.State == api.PointRemoving {
			return errRemoved
		}
		p = api.Clone(p)
		change(p)
		return tx.Put(p)
	})
}

func markForRemoval(ctx context.Context, c *control.Control, id string) error {
	err := edit(ctx, c, id, func(p *api.RestorePoint) { p.State = api.PointRemoving })
	if errors.Is(err, errRemoved) {
		return nil
	}
	return err
}

// awaitView waits until isDone is true. It looks again after each change of a point.
func awaitView(ctx context.Context, c *control.Control, isDone func(*store.View) bool) error {
	return c.Await(ctx, isDone, api.KindRestorePoint)
}

// jobsByNode returns a job for each node that has a part of some points.
func jobsByNode(template api.VolumeJob, points ...*api.RestorePoint) map[string]api.VolumeJob {
	jobs := map[string]api.VolumeJob{}
	isListed := map[[2]string]bool{}
	for _, p := range points {
		for _, part := range p.Volumes {
			job, exists := jobs[part.NodeID]
			if !exists {
				job = template
			}
			if key := [2]string{part.NodeID, part.Name}; !isListed[key] {
				isListed[key] = true
				job.Volumes = append(job.Volumes, api.JobVolume{Name: part.Name})
			}
			jobs[part.NodeID] = job
		}
	}
	return jobs
}

func runJob(ctx context.Context, c *control.Control, nodeID string, job api.VolumeJob) (api.JobResult, error) {
	return c.Volumes.RunVolumeJob(ctx, nodeID, job, func(uint64) {})
}
