package stacks

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/internal/test/simulation/play"
	"shoal/internal/test/simulation/world"
)

// snapshot is the desired state of a stack at one moment.
type snapshot struct {
	objects map[string]string // by kind and name
	// isChanging is set if the cluster may change a spec by itself, as by rolling back an update that is in progress.
	isChanging bool
}

func takeSnapshot(r *play.Run, stack string) snapshot {
	v := r.State()
	taken := snapshot{objects: map[string]string{}}
	for s := range v.Services.By(store.ByStack, stack) {
		taken.objects["service "+s.Spec.Name] = s.ID + encode(s.Spec)
		isUpdating := s.UpdateStatus != nil && s.UpdateStatus.State == swarm.UpdateStateUpdating || s.Hold != nil
		isAutomatic := s.Spec.Labels[api.AutoscaleLabel] != "" || s.Spec.Labels[api.CanaryOfLabel] != "" || s.Spec.Labels[api.IdleLabel] != ""
		taken.isChanging = taken.isChanging || isUpdating || isAutomatic
	}
	for _, kind := range []api.Kind{api.KindSecret, api.KindConfig} {
		for f := range v.Files(kind).All() {
			if f.Spec.Labels[api.StackLabel] == stack && !f.Retired {
				taken.objects[string(kind)+" "+f.Spec.Name] = f.ID
			}
		}
	}
	return taken
}

// checkUnchanged requires that an operation has left the services, secrets and configs of its stack as they were.
func (a *area) checkUnchanged(r *play.Run, claim string, op *operation, before snapshot) {
	if before.isChanging || a.status(op).overlapped || a.isExcused(r, op) || deploysFromGit(r.State(), op.stack, op.began) || isEndingPreview(r, op.stack) {
		return
	}
	r.Reach("check: a refusal changes nothing")
	if name := firstDifference(before.objects, takeSnapshot(r, op.stack).objects); name != "" {
		r.Violationf(deploymentChecker, "%s and must have changed nothing, but %s has changed", claim, name)
	}
}

// firstDifference returns the first key for which two maps have different values, or "".
func firstDifference(a, b map[string]string) string {
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b))) {
		if a[key] != b[key] {
			return key
		}
	}
	return ""
}

func encode(value any) string {
	text, err := json.Marshal(value)
	world.Must(err)
	return string(text)
}
