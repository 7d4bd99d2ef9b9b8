package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// removeTimeout is how long a verification waits for the removal of a copy, for example for a node that is down.
const removeTimeout = 10 * time.Minute

// removeCopy removes the temporary stack of a verification. Its data does not go to the trash, where it would displace
// data that a user may want back.
func (w *verifier) removeCopy(ctx context.Context, state *api.Verification) error {
	name := state.Copy
	w.step("removing the copy "+name, 0)
	if _, err := releaseapi.BeginRemoval(ctx, w.Control, name); err != nil {
		return err
	}
	// Once the services are gone, nothing else names the volumes that have no home node.
	mounted := slices.Compact(slices.Sorted(slices.Values(slices.Concat(state.CopyVolumes, mountedVolumes(w.View(), name)))))
	if err := w.edit(ctx, func(state *api.Verification) { state.CopyVolumes = mounted }); err != nil {
		return err
	}
	for began := time.Now(); ; {
		left := w.removeParts(ctx, name, mounted)
		if left == nil {
			break
		}
		if time.Since(began) > removeTimeout {
			err := w.fail(ctx, fmt.Errorf(`the copy %s was not removed completely: %w; see "shoal stack ls" and "shoal volume ls"`, name, left))
			if err != nil {
				return err
			}
			break
		}
		if !notify.Sleep(ctx, max(pollEvery, time.Since(began)/10)) {
			return ctx.Err()
		}
	}
	if _, err := releaseapi.Forget(ctx, w.Control, name); err != nil {
		return err
	}
	return w.edit(ctx, func(state *api.Verification) { state.Copy, state.CopyVolumes = "", nil })
}

// removeParts makes one attempt to remove a copy. The error says what is left.
func (w *verifier) removeParts(ctx context.Context, name string, mounted []string) error {
	hasTasks, left := releaseapi.RemoveObjects(ctx, w.Control, name)
	if hasTasks {
		return left
	}
	for _, vol := range volumesOfCopy(w.View(), name) {
		switch op := vol.Operation; {
		case op != nil && op.Held:
			left = errors.Join(left, volumeapi.Restoration{ID: op.Restoration}.Cancel(ctx, w.Control))
		case vol.State != api.VolumeRemoving:
			left = errors.Join(left, volumeapi.Purge(ctx, w.Control, vol.Name, false))
		}
		left = errors.Join(left, fmt.Errorf("volume %s is not deleted yet", vol.Name))
	}
	if left != nil || len(mounted) == 0 {
		return left
	}
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for nodeID, found := range w.Volumes.InspectVolumes(limited, mounted, false) {
		for volume, facts := range found.Volumes {
			if !facts.Exists || !belongsToCopy(name, volume, facts.Labels) {
				continue
			}
			job := api.VolumeJob{Kind: api.JobDelete, Volumes: []api.JobVolume{{Name: volume, Labels: facts.Labels}}, Purge: true}
			if _, err := runJob(ctx, w.Control, nodeID, job, func(uint64) {}); err != nil {
				left = errors.Join(left, fmt.Errorf("delete volume %s on node %s: %w", volume, control.NodeName(w.View(), nodeID), err))
			}
		}
	}
	return left
}

// belongsToCopy reports whether both the name and the labels of a volume show that it was made for a copy.
func belongsToCopy(stack, volume string, labels map[string]string) bool {
	return strings.HasPrefix(volume, stack+"_") && labels[api.StackLabel] == stack
}

func volumesOfCopy(v *store.View, stack string) []*api.Volume {
	return slices.DeleteFunc(slices.Collect(v.Volumes.All()), func(vol *api.Volume) bool {
		return vol.Type == api.DataHostPath || !belongsToCopy(stack, vol.Name, vol.Labels)
	})
}

func mountedVolumes(v *store.View, stack string) (names []string) {
	for s := range v.Services.By(store.ByStack, stack) {
		for t := range v.Tasks.By(store.ByService, s.ID) {
			for _, m := range api.VolumeMounts(s.ID, &s.Spec, t.Slot) {
				if belongsToCopy(stack, m.Name, m.Labels) && !strings.Contains(m.Name, "{{") {
					names = append(names, m.Name)
				}
			}
		}
	}
	return names
}
