package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// mayChangeData reports whether a plan runs a migration or brings another image to the data. Any job may be a migration, and
// so may the start of another version. former has the specs that the stack has, or had before "down", the newest first.
func (p *Plan) mayChangeData(former []swarm.ServiceSpec) bool {
	isRollback := p.release != 0
	if !isRollback && len(decide.Migrations(steps(p.operations))) > 0 {
		return true
	}
	return slices.ContainsFunc(p.operations, func(op Operation) bool {
		if op.service == nil || op.Verb == VerbKeep || op.Verb == VerbResend || isDormant(op.service.Spec) {
			return false
		}
		spec := &op.service.Spec
		if api.Job(spec.Mode) && spec.Labels[api.ScheduleLabel] == "" {
			return !isRollback || op.Verb == VerbUpdate // A rollback runs a job only to retry it.
		}
		if op.ID == "" && (isCanary(op.service) || p.inheritsData(spec, former)) {
			return true
		}
		return p.isOtherVersion(spec, former) || isNewWriter(spec, former)
	})
}

// isDormant reports whether a service only exists for one-off commands, or has left its data to a replacement.
func isDormant(spec swarm.ServiceSpec) bool { return api.IsOnlyForRun(spec.Labels) || isReplaced(spec) }

// isOtherVersion reports whether a service changes its image, which may migrate a database over the network. A new image
// under a new name counts if another service has left the files, because that may be a rename.
func (p *Plan) isOtherVersion(spec *swarm.ServiceSpec, former []swarm.ServiceSpec) bool {
	isKnownImage, mayBeRenamed := false, false
	for _, old := range former {
		isSameImage := imageOf(&old) == imageOf(spec)
		if old.Name == spec.Name && !isSameImage {
			return true
		}
		if !isDormant(old) {
			isKnownImage = isKnownImage || isSameImage
			mayBeRenamed = mayBeRenamed || !p.stack.Defines(old.Name)
		}
	}
	return mayBeRenamed && !isKnownImage
}

// inheritsData reports whether a service shares data with another image whose service has run later, and has left the files.
// A service that returns after "down" has written its data before, but that image may have migrated the data since.
func (p *Plan) inheritsData(spec *swarm.ServiceSpec, former []swarm.ServiceSpec) bool {
	later := former
	if own := slices.IndexFunc(former, func(old swarm.ServiceSpec) bool { return old.Name == spec.Name }); own >= 0 {
		later = former[:own]
	}
	return slices.ContainsFunc(later, func(old swarm.ServiceSpec) bool {
		return !p.stack.Defines(old.Name) && !isDormant(old) && imageOf(&old) != imageOf(spec) && len(writtenByBoth(spec, &old)) > 0
	})
}

// isNewWriter reports whether a service mounts data that only other images write so far.
func isNewWriter(spec *swarm.ServiceSpec, former []swarm.ServiceSpec) bool {
	var existing, known []string
	for _, old := range former {
		shared := writtenByBoth(spec, &old)
		existing = append(existing, shared...)
		if imageOf(&old) == imageOf(spec) && !isDormant(old) {
			known = append(known, shared...)
		}
	}
	return slices.ContainsFunc(existing, func(data string) bool { return !slices.Contains(known, data) })
}

// writtenByBoth is like writers.SharedData, but includes the volumes that allow several writers.
func writtenByBoth(a, b *swarm.ServiceSpec) []string {
	names := writers.SharedData(a, b)
	others := api.VolumeMounts(b.Name, b, 1)
	for _, m := range api.VolumeMounts(a.Name, a, 1) {
		if !m.ReadOnly && slices.ContainsFunc(others, func(o api.VolumeMount) bool { return o.Name == m.Name && !o.ReadOnly }) {
			names = append(names, writers.Describe(m))
		}
	}
	return names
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

// policyFor returns the policy of a deployment. A rollback follows the present labels, which were chosen for the present data.
func (d *execution) policyFor(plan *Plan) api.PointPolicy {
	specs := slices.Clone(plan.present)
	if plan.release == 0 || len(specs) == 0 {
		specs = slices.DeleteFunc(specs, func(s swarm.ServiceSpec) bool {
			return slices.ContainsFunc(plan.operations, func(op Operation) bool { return op.Kind == api.KindService && op.Name == s.Name })
		})
		for _, op := range plan.operations {
			if op.service != nil {
				specs = append(specs, op.service.Spec)
			}
		}
	}
	isCompose := d.stack.Semantics == compose.ComposeSemantics
	if d.changesOnlyImages() || plan.release != 0 { // These deployments have no files.
		isCompose = slices.ContainsFunc(specs, func(s swarm.ServiceSpec) bool { return api.HasComposeRules(s.Labels) })
	}
	return cmp.Or(d.RestorePoints, pointPolicy(specs, isCompose))
}

// needsPoint reports whether a stack has data that a plan may change.
func (d *execution) needsPoint(ctx context.Context, plan *Plan) (bool, error) {
	if !plan.changesServices() && len(decide.Migrations(steps(plan.operations))) == 0 {
		return false, nil
	}
	down, err := d.cluster.DownServices(ctx, d.stack.Name)
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return false, err
	}
	former := slices.Concat(plan.present, down)
	writesData := func(s swarm.ServiceSpec) bool { return api.WritesMounts(&s) || len(api.ProjectFileMounts(&s)) > 0 }
	return slices.ContainsFunc(former, writesData) && plan.mayChangeData(former), nil
}

// savePoint makes a restore point before the first write of a deployment or a user's rollback that may change the stack's
// data. The revert of a failed deployment makes none, and a rollback with data makes its own.
func (d *execution) savePoint(ctx context.Context, plan *Plan) error {
	policy := d.policyFor(plan)
	if d.start.Recorded || d.copiesData() || d.restoresData() || policy == api.PointsNever {
		return nil
	}
	if isNeeded, err := d.needsPoint(ctx, plan); err != nil || !isNeeded {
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
	case plan.release != 0:
		d.warn("the rollback continues without a restore point of the present data: " + result.Skipped)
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
