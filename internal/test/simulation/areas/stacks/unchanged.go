package stacks

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// snapshot is the desired state of a stack at one moment.
type snapshot struct {
	stack   string
	at      time.Time
	last    *operation        // the operation that had begun last
	objects map[string]string // by kind and name
	// isChanging is set if another operation is running, or if the cluster may change a spec automatically, as by rolling
	// back an update that is in progress.
	isChanging bool
}

// takeSnapshot returns the state of a stack before a command. own is the command's operation, or nil.
func (a *area) takeSnapshot(r *play.Run, stack string, own *operation) snapshot {
	v, known := r.State(), a.known(stack)
	taken := snapshot{stack: stack, at: time.Now(), last: known.last, objects: map[string]string{}}
	taken.isChanging = slices.ContainsFunc(known.running, func(op *operation) bool { return op != own })
	taken.isChanging = taken.isChanging || deployments.InProgress(v, stack) != nil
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

// checkUnchanged requires that a command has left the services, secrets and configs of its stack as they were.
func (a *area) checkUnchanged(r *play.Run, claim string, before snapshot) {
	v, name := r.State(), before.stack
	if before.isChanging || a.known(name).last != before.last || a.isDisturbed(r, name, before.at) {
		return
	}
	if a.updatesAutomatically(v, name, before.at) || deploysFromGit(v, name, before.at) || isEndingPreview(r, name) {
		return
	}
	r.Reach("check: a refusal changes nothing")
	if changed := firstDifference(before.objects, a.takeSnapshot(r, name, nil).objects); changed != "" {
		r.Violationf(deploymentChecker, "%s and must have changed nothing, but %s has changed", claim, changed)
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
