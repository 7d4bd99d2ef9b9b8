package volume

import (
	"context"
	"fmt"
	"strings"

	"shoal/internal/api"
)

// identify stores the identity of a volume's data. The result has the identity that the data has afterwards.
func (a *Agent) identify(ctx context.Context, v api.JobVolume) (api.JobResult, error) {
	own, ok, err := a.find(ctx, v.Name)
	if err != nil {
		return api.JobResult{}, err
	}
	if !ok || own.left() {
		return api.JobResult{}, fmt.Errorf("volume %s is gone from its engine", v.Name)
	}
	r, err := own.editRecord(func(r *record) {
		r.assign(v.Data)
		r.MayShrink = settingsOf(v).MayShrink
		r.see(own.look())
	})
	return api.JobResult{Data: r.Data}, err
}

// mayGiveUp returns an error if the leader wants to get rid of data without knowing that it is newer than
// the volume's, or has diverged from it. The leader then finds the data in the node's inventory.
func (a *Agent) mayGiveUp(ctx context.Context, name string, known api.DataIdentity) error {
	v, ok, err := a.find(ctx, name)
	if err != nil || !ok || v.left() {
		return err
	}
	return v.mayGiveUp(known)
}

func (v local) mayGiveUp(known api.DataIdentity) error {
	// The leader ignores an incomplete replica, so it would never learn of that generation.
	if strings.HasPrefix(v.name, copyPrefix) && !v.replicaFacts().Complete {
		return nil
	}
	if r, _ := v.record(); known.Misses(r.Data) {
		return fmt.Errorf("volume %s has data of generation %d, which the cluster does not know yet", v.name, r.Data.Generation)
	}
	return nil
}

// settingsOf returns the settings of a job's volume. Labels that are wrong keep their defaults.
func settingsOf(v api.JobVolume) api.VolumeSettings {
	settings, _ := api.ReadVolumeSettings(v.Labels)
	return settings
}

// source returns a volume that is to be read, and so has to have its data. valued says that the user has asked for
// a replica or a backup of this very volume.
func (a *Agent) source(ctx context.Context, volume api.JobVolume, valued bool) (local, record, error) {
	name := volume.Name
	v, ok, err := a.find(ctx, name)
	if err != nil {
		return v, record{}, err
	}
	if !ok || v.left() {
		return v, record{}, fmt.Errorf("volume %s is gone from its engine", name)
	}
	r, loss := v.observe(func(r *record) { r.MayShrink = settingsOf(volume).MayShrink })
	if loss != "" {
		return v, r, fmt.Errorf("volume %s has lost its data: %s", name, loss)
	}
	if valued && !r.Valued {
		r, _ = v.observe(func(r *record) { r.Valued = true })
	}
	return v, r, nil
}
