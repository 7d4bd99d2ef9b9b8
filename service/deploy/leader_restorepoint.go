package deploy

import (
	"cmp"
	"context"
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
	"github.com/shoal-cluster/shoal/service/rules/pointneeds"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// runsMigration reports whether a deployment runs a pre-update command, or a job without a schedule.
func (p *Plan) runsMigration() bool {
	return p.release == 0 && slices.ContainsFunc(p.operations, func(op Operation) bool {
		return mayStartTasks(op) && (isJobWithoutSchedule(op.service.Spec) || decide.HasCommand(op.service) && p.startsCommand(op))
	})
}

func mayStartTasks(op Operation) bool {
	return op.service != nil && op.Verb != VerbKeep && op.Verb != VerbResend && !isDormant(op.service.Spec)
}

func isJobWithoutSchedule(spec swarm.ServiceSpec) bool {
	return api.Job(spec.Mode) && spec.Labels[api.ScheduleLabel] == "" && spec.Labels["swarm.cronjob.schedule"] == ""
}

// startsCommand reports whether a change runs the pre-update command of its service, which scaling does not, for example.
// A change without a dry run is a new image.
func (p *Plan) startsCommand(op Operation) bool {
	i := slices.IndexFunc(p.Changes, func(c Change) bool { return c.Kind == string(api.KindService) && c.Name == op.Name })
	if i < 0 || p.Changes[i].Preview == nil {
		return true
	}
	return slices.ContainsFunc(p.Changes[i].Preview.CodedWarnings, func(n api.Note) bool { return n.Code == api.ReasonBeforeCommand })
}

// mayChangeData reports whether a plan runs a migration or brings another image to the data, because the start of another
// version may be a migration, too. former has the specs that the stack has, or had before "down", the newest first.
func (p *Plan) mayChangeData(former []swarm.ServiceSpec) bool {
	return p.runsMigration() || slices.ContainsFunc(p.operations, func(op Operation) bool {
		if !mayStartTasks(op) {
			return false
		}
		spec := &op.service.Spec
		if isJobWithoutSchedule(*spec) {
			return op.Verb == VerbUpdate // A rollback runs a job only to retry it.
		}
		if p.release == 0 && decide.HasCommand(op.service) && isStopped(op.had.Spec.Labels) {
			return true // The command of an earlier change may be waiting for the start.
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

// servicesAfter returns the specs that a stack has after a plan. For a rollback, it returns the present specs, whose
// labels were chosen for the present data.
func (p *Plan) servicesAfter() []swarm.ServiceSpec {
	if p.release != 0 && len(p.present) > 0 {
		return p.present
	}
	specs := slices.DeleteFunc(slices.Clone(p.present), func(s swarm.ServiceSpec) bool {
		return slices.ContainsFunc(p.operations, func(op Operation) bool { return op.Kind == api.KindService && op.Name == s.Name })
	})
	for _, op := range p.operations {
		if op.service != nil {
			specs = append(specs, op.service.Spec)
		}
	}
	return specs
}

// pointRequestFor returns the request for the restore point of a plan.
func (d *execution) pointRequestFor(plan *Plan) api.PointRequest {
	specs := plan.servicesAfter()
	isCompose := d.stack.Semantics == compose.ComposeSemantics
	if d.changesOnlyImages() || plan.release != 0 { // These deployments have no files.
		isCompose = slices.ContainsFunc(specs, func(s swarm.ServiceSpec) bool { return api.HasComposeRules(s.Labels) })
	}
	request := api.PointRequest{
		Deployment:     d.id,
		Policy:         cmp.Or(d.RestorePoints, pointPolicy(specs, isCompose)),
		IsForMigration: isCompose && plan.runsMigration(),
		Needs:          needsOf(specs),
	}
	if d.stack.Source == api.SourceOneOff {
		request.Purpose = api.PointForOneOff
	}
	return request
}

func needsOf(specs []swarm.ServiceSpec) map[string]api.PointNeed {
	data := pointneeds.Stack{}
	for _, spec := range specs {
		data.Add("", &spec)
	}
	return data.Needs()
}

// needsPoint reports whether a stack has data that a plan may change.
func (d *execution) needsPoint(ctx context.Context, plan *Plan) (bool, error) {
	if !plan.changesServices() {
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
		result.Skipped = d.explain(err)
	}
	switch {
	case result.Point != nil:
		d.savedPoint = result.Point.ID
		d.emit(pointNotice(d.stack.Name, request, result.Point))
	case result.Skipped == "":
	case plan.release == 0 && (request.IsForMigration || request.Policy == api.PointsAlways):
		return refuseWithoutPoint(result.Skipped)
	default:
		d.warn("no restore point was made, so a rollback cannot return the present data: " + result.Skipped)
	}
	return nil
}

func refuseWithoutPoint(why string) error {
	return fmt.Errorf("nothing was changed, because the data must first be saved as a restore point, which has failed: %s. "+
		"To continue without a restore point, add --restore-point never, or give a service the label %s=never", why, api.RestorePointsLabel)
}

func pointNotice(stack string, r api.PointRequest, p *api.PointStatus) Notice {
	verb := "Saved"
	if p.Storing {
		verb = "Saving"
	}
	text := fmt.Sprintf("%s the data of release %d as a restore point: %s", verb, p.Release, describePoint(p))
	if r.Purpose == api.PointForOneOff { // A rollback without --to would also undo the last deployment.
		text += fmt.Sprintf("; to return to it, run 'shoal stack rollback --to %d --with-data --from-point %s %s'", p.Release, p.ID, stack)
	}
	return Notice{Text: text}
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
