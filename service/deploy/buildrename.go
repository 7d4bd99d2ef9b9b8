package deploy

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// inheritImage lets a new service of a group keep the image of a service that has left the files, if that image was built
// from the same inputs. A rename then changes no image, so it cannot upgrade a database, and a failed one can be reverted.
func (d *imageBuilder) inheritImage(ctx context.Context, group []*imageBuild, services []swarm.Service) {
	isNew := func(b *imageBuild) bool {
		return !b.isInactive && (b.deployed == nil || planner.IsReplaced(*b.deployed))
	}
	hasImage := func(b *imageBuild) bool { return !isNew(b) && b.current() }
	i := slices.IndexFunc(group, isNew)
	if i < 0 || !planner.HasCompleteFiles(d.stack, d.Prune, d.IgnoreOrphans) || slices.ContainsFunc(group, hasImage) {
		return
	}
	b := group[i]
	for _, former := range d.formerSpecs(b, services) {
		plan, err := d.askBuildPlan(ctx, api.BuildQuestion{BuildSubject: b.subject, Platforms: b.Platforms, FormerService: former.Name})
		// After an error, the image is built.
		if err == nil && plan.Inputs == b.inputs && plan.Held && runsPlannedBuild(former, plan) {
			b.had, b.plan = former, plan
			return
		}
	}
}

// formerSpecs returns the services that have left the files, and whose labels name the inputs of a build. It returns none
// if the stack has several images from these inputs, because one of them may be older than the data.
func (d *imageBuilder) formerSpecs(b *imageBuild, services []swarm.Service) (specs []*swarm.ServiceSpec) {
	if len(b.Secrets) > 0 {
		return nil // The inputs do not cover build secrets.
	}
	image := ""
	for _, s := range services {
		if planner.IsDormant(s.Spec) || api.BuildRecordOf(s.Spec.Labels).Hash() != b.inputs {
			continue
		}
		if image != "" && image != planner.ImageOf(&s.Spec) {
			return nil
		}
		image = planner.ImageOf(&s.Spec)
		if !d.stack.Defines(s.Spec.Name) {
			specs = append(specs, &s.Spec)
		}
	}
	return specs
}
