package executor

import (
	"cmp"
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// pointRequestFor returns the request for the restore point of a plan.
func (d *execution) pointRequestFor(plan *planner.Plan) api.PointRequest {
	specs := plan.ServicesAfter()
	isCompose := d.stack.Semantics == compose.ComposeSemantics
	if d.changesOnlyImages() || plan.Release != 0 { // These deployments have no files.
		isCompose = slices.ContainsFunc(specs, func(s swarm.ServiceSpec) bool { return api.HasComposeRules(s.Labels) })
	}
	request := api.PointRequest{
		Deployment:     d.id,
		Policy:         cmp.Or(d.Points, planner.PointPolicy(specs, isCompose)),
		IsForMigration: isCompose && plan.RunsMigration(),
		Needs:          planner.PointNeeds(specs),
	}
	if d.stack.Source == api.SourceOneOff {
		request.Purpose = api.PointForOneOff
	}
	return request
}

// needsPoint reports whether a stack has data that a plan may change.
func (d *execution) needsPoint(ctx context.Context, plan *planner.Plan) (bool, error) {
	if !plan.ChangesServices() {
		return false, nil
	}
	down, err := read(ctx, d.cluster, access.Services, d.stack.Name, func(c *control.Control) ([]swarm.ServiceSpec, error) {
		return releaseapi.DownServices(c, d.stack.Name)
	})
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return false, err
	}
	former := slices.Concat(plan.Present, down)
	writesData := func(s swarm.ServiceSpec) bool { return api.WritesMounts(&s) || len(api.ProjectFileMounts(&s)) > 0 }
	return slices.ContainsFunc(former, writesData) && plan.MayChangeData(former), nil
}

// savePoint makes a restore point before the first write of a deployment or a user's rollback that may change the stack's
// data. The revert of a failed deployment makes none, and a rollback with data makes its own.
func (d *execution) savePoint(ctx context.Context, plan *planner.Plan) error {
	request := d.pointRequestFor(plan)
	if d.start.Recorded || d.copiesData() || d.restoresData() || request.Policy == api.PointsNever {
		return nil
	}
	if isNeeded, err := d.needsPoint(ctx, plan); err != nil || !isNeeded {
		return err
	}
	result, err := d.cluster.MakeRestorePoint(ctx, d.stack.Name, request)
	if d.isInterrupted(ctx, err) || api.ReasonOf(err).Code == api.ReasonSuperseded {
		return err
	}
	if err != nil {
		result.Skipped = err.Error()
	}
	switch {
	case result.Point != nil:
		d.savedPoint = result.Point.ID
		d.emit(events.PointSaved(d.stack.Name, request, result.Point))
	case result.Skipped == "":
	case plan.Release == 0 && (request.IsForMigration || request.Policy == api.PointsAlways):
		return events.RefuseWithoutPoint(result.Skipped)
	default:
		d.warn("no restore point was made, so a rollback cannot return the present data: " + result.Skipped)
	}
	return nil
}

// warnIfPointIsLost reports a point that the nodes could not store while the deployment went on.
func (d *execution) warnIfPointIsLost(ctx context.Context) {
	if d.savedPoint == "" {
		return
	}
	points, err := d.cluster.RestorePoints(ctx, d.stack.Name)
	if err == nil && !slices.ContainsFunc(points, func(p api.PointStatus) bool { return p.ID == d.savedPoint }) {
		d.warn("the restore point was lost, because a disk has become too full or a daemon was restarted")
	}
}
