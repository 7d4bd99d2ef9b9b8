package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"shoal/cluster/api"
	"shoal/cluster/lib/format"
	"shoal/service/compose"
	"shoal/service/deploy/decide"
)

// mayChangeData reports whether a plan runs a migration or changes an image. Any job may be a migration, and so may the
// start of a new version.
func (p *Plan) mayChangeData() bool {
	if p.release != 0 || len(p.existing)+len(p.returning) == 0 {
		return false
	}
	return len(decide.Migrations(steps(p.operations))) > 0 || slices.ContainsFunc(p.operations, func(op Operation) bool {
		if op.service == nil || op.Verb == VerbKeep || op.Verb == VerbResend || api.IsOnlyForRun(op.service.Spec.Labels) {
			return false
		}
		spec := &op.service.Spec
		isNewCode := op.ID == "" && spec.Labels[api.CanaryOfLabel] != "" || op.ID != "" && imageOf(spec) != imageOf(&op.had.Spec)
		return isNewCode || p.upgradesAfterDown(op) || api.Job(spec.Mode) && spec.Labels[api.ScheduleLabel] == ""
	})
}

func imageOf(spec *swarm.ServiceSpec) string { return spec.TaskTemplate.ContainerSpec.Image }

// pointPolicy returns the policy for the services that a stack has after a deployment.
func pointPolicy(specs []swarm.ServiceSpec, isCompose bool) api.PointPolicy {
	for _, policy := range []api.PointPolicy{api.PointsAlways, api.PointsNever, api.PointsAuto} {
		if slices.ContainsFunc(specs, func(s swarm.ServiceSpec) bool { return s.Labels[api.RestorePointsLabel] == string(policy) }) {
			return policy
		}
	}
	if isCompose {
		return api.PointsAuto
	}
	return api.PointsNever
}

// policyFor returns the policy of a deployment, and whether the stack's services write any data so far.
func (d *execution) policyFor(ctx context.Context, plan *Plan) (_ api.PointPolicy, hasData bool, _ error) {
	running, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: StackFilter(d.stack.Name)})
	isCompose := d.stack.Semantics == compose.ComposeSemantics
	var specs []swarm.ServiceSpec
	for _, s := range running {
		hasData = hasData || api.WritesMounts(&s.Spec) || len(api.ProjectFileMounts(&s.Spec)) > 0
		isCompose = isCompose || d.changesOnlyImages() && api.HasComposeRules(s.Spec.Labels)
		if !slices.ContainsFunc(plan.operations, func(op Operation) bool { return op.Kind == api.KindService && op.Name == s.Spec.Name }) {
			specs = append(specs, s.Spec)
		}
	}
	for _, op := range plan.operations {
		if op.service != nil {
			specs = append(specs, op.service.Spec)
		}
	}
	return cmp.Or(d.RestorePoints, pointPolicy(specs, isCompose)), hasData || plan.returnsToData(), err
}

// savePoint makes a restore point before the first write of a deployment that may change the stack's data.
func (d *execution) savePoint(ctx context.Context, plan *Plan) error {
	if d.start.Recorded || d.copiesData() || d.RestorePoints == api.PointsNever || !plan.mayChangeData() {
		return nil
	}
	policy, hasData, err := d.policyFor(ctx, plan)
	if err != nil || policy == api.PointsNever || !hasData {
		return err
	}
	request := api.PointRequest{Deployment: d.id, Policy: policy}
	if d.stack.Source == api.SourceOneOff {
		request.Purpose = api.PointForOneOff
	}
	result, err := d.cluster.MakeRestorePoint(ctx, d.stack.Name, request)
	if d.isInterrupted(ctx, err) || api.ReasonOf(err).Code == api.ReasonSuperseded {
		return err
	}
	if err != nil {
		result.Skipped = d.explain(err)
	}
	if result.Point == nil && result.Skipped == "" && len(result.LeftOut) > 0 {
		result.Skipped = "a point cannot have " + strings.Join(result.LeftOut, ", ")
	}
	switch {
	case result.Point != nil && request.Purpose == api.PointForOneOff:
		d.savedPoint = result.Point.ID
		d.emit(commandPointNotice(d.stack.Name, result.Point))
	case result.Point != nil:
		d.savedPoint = result.Point.ID
		d.emit(pointNotice(result.Point))
	case result.Skipped == "":
	case policy == api.PointsAlways:
		return errors.New("nothing was changed, because the demanded restore point could not be made: " + result.Skipped +
			"; fix the cause, or deploy with --restore-point never")
	default:
		d.warnOfSkippedPoint(result.Skipped)
	}
	return nil
}

func pointNotice(p *api.PointStatus) Notice {
	verb := "Saved"
	if p.Storing {
		verb = "Saving"
	}
	return Notice{Text: fmt.Sprintf("%s the data of release %d as a restore point: %s", verb, p.Release, describePoint(p))}
}

func (d Deployer) warnOfSkippedPoint(why string) {
	d.warn("no restore point was made, so a rollback cannot return the data: " + why +
		"; the label " + api.RestorePointsLabel + " demands restore points, or turns them off")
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

func describePoint(p *api.PointStatus) string {
	text := fmt.Sprintf("%s in %d %s", units.HumanSizeWithPrecision(float64(p.Bytes), 3), len(p.Volumes), format.Plural(len(p.Volumes), "volume"))
	if len(p.LeftOut) > 0 {
		text += ", without " + strings.Join(p.LeftOut, ", ")
	}
	return text
}
