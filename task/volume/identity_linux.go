package volume

import (
	"context"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// identify stores the identity of a volume's data in the volume's record. The result contains the identity
// that the data has afterwards.
func (a *Agent) identify(ctx context.Context, v api.JobVolume) (api.JobResult, error) {
	own, ok, err := a.find(ctx, v.Name)
	if err != nil {
		return api.JobResult{}, err
	}
	if !ok || own.dataMovedAway() {
		return api.JobResult{}, fmt.Errorf("volume %s is gone from its engine", v.Name)
	}
	r, err := own.editRecord(func(r *record) {
		r.assign(v.Data)
		r.see(own.look())
	})
	return api.JobResult{Data: r.Data}, err
}

// checkDiscardable returns an error if the leader wants to discard local data without knowing that this data is
// newer than the volume's current data, or has diverged from it. The leader then discovers the data in the
// node's volume inventory.
func (a *Agent) checkDiscardable(ctx context.Context, name string, known api.DataIdentity) error {
	v, ok, err := a.find(ctx, name)
	if err != nil || !ok || v.dataMovedAway() {
		return err
	}
	return v.mayGiveUp(known)
}

func (v local) mayGiveUp(known api.DataIdentity) error {
	// An incomplete replica may always be discarded. The leader ignores incomplete replicas, so it would
	// never learn about the generation of the replica's data.
	if strings.HasPrefix(v.name, copyPrefix) && !v.replicaFacts().Complete {
		return nil
	}
	if r, _ := v.record(); known.Misses(r.Data) {
		return fmt.Errorf("volume %s has data of generation %d, which the cluster does not know yet", v.name, r.Data.Generation)
	}
	return nil
}

// settingsOf returns the settings of a job's volume. Settings whose labels are invalid keep their default values.
func settingsOf(v api.JobVolume) api.VolumeSettings {
	settings, _ := api.ReadVolumeSettings(v.Labels)
	return settings
}

// source returns a volume that is about to be read, and fails if the volume has lost its data.
func (a *Agent) source(ctx context.Context, volume api.JobVolume) (local, record, error) {
	name := volume.Name
	v, ok, err := a.find(ctx, name)
	if err != nil {
		return v, record{}, err
	}
	if !ok {
		return v, record{}, fmt.Errorf("volume %s is gone from its engine", name)
	}
	return v.asSource()
}

// asSource is the part of source that needs no engine.
func (v local) asSource() (local, record, error) {
	if v.Dir == "" || v.dataMovedAway() {
		return v, record{}, fmt.Errorf("volume %s is gone from its engine", v.name)
	}
	r, loss := v.observe()
	if loss != "" {
		return v, r, fmt.Errorf("volume %s has lost its data: %s", v.name, loss)
	}
	return v, r, nil
}
