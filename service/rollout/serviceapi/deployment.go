package serviceapi

import (
	"context"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// joinDeployment records which deployment of a stack a change belongs to, if any.
func (ch *change) joinDeployment(ctx context.Context, v *store.View) {
	d, ok := control.DeploymentOf(ctx)
	if !ok {
		return
	}
	ch.inDeployment, ch.isPlanned = true, d.IsPlanned
	if open := releases.Open(v, d.Stack); open != nil {
		ch.release = open.Release.ID
	}
	if ch.Rollback || ch.restored != nil {
		return
	}
	ch.volumes = d.Volumes
	running := deployments.InProgress(v, d.Stack)
	old, exists := v.Services.Get(ch.ref)
	if running == nil || !exists {
		return
	}
	if image := running.Images[old.Spec.Name]; image != "" && image == specs.ImageOf(&ch.Spec) {
		// This step of an automatic image update is made like one outside a stack: only the image changes.
		skipped := slices.DeleteFunc(slices.Clone(skippedImages(old)), func(other string) bool { return sameImage(other, image) })
		update := imageChange(old, image, skipped)
		ch.Spec, ch.followed = update.Spec, update.followed
	}
}

// markRollout puts the ID of the deployment's release into the rollout that a change starts. The mark is written together
// with the spec, so a new leader knows exactly which steps of the deployment were taken.
func (ch *change) markRollout(s, old *api.Service) {
	if ch.release == "" || (outcome{old: old, next: s}).rollout() == "" {
		return
	}
	rollouts := slices.Clone(s.Rollouts)
	rollouts[len(rollouts)-1].Release = ch.release
	s.SetRollouts(rollouts)
}
