package control

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// VolumeNodes runs volume operations on nodes.
type VolumeNodes interface {
	// InspectVolumes queries the given nodes, or all nodes, about volumes, and returns partial results when
	// ctx is done. If measure is true, the nodes also report the volume sizes that they can measure within a
	// few seconds.
	InspectVolumes(ctx context.Context, names []string, measure bool, only ...string) api.VolumeAnswers
	// RunVolumeJob runs a volume job on a node. An error of kind errdefs.ErrUnavailable means that a node or
	// Docker engine could not be reached.
	RunVolumeJob(ctx context.Context, nodeID string, job api.VolumeJob, progress func(bytes uint64)) (api.JobResult, error)
}

type noVolumeNodes struct{}

func (noVolumeNodes) InspectVolumes(context.Context, []string, bool, ...string) api.VolumeAnswers {
	return nil
}

func (noVolumeNodes) RunVolumeJob(context.Context, string, api.VolumeJob, func(uint64)) (api.JobResult, error) {
	return api.JobResult{}, errdefs.ErrUnavailable.WithMessage("no node is connected")
}

// isOnlyDeclared reports whether a change only stores the declaration of a volume, together with a service that mounts the
// volume. The rights on that service decide, and its entry in the audit log names the mounts.
func isOnlyDeclared(tx *store.Tx, was, is api.Object) bool {
	vol, isVolume := is.(*api.Volume)
	if !isVolume {
		return false
	}
	declared := api.Volume{Name: vol.Name, State: api.VolumeLocating}
	if old, existed := was.(*api.Volume); existed {
		declared = *old
	}
	declared.Meta = vol.Meta
	declared.Declare(vol.Declared)
	for _, other := range tx.Changed() {
		if s, isService := other.(*api.Service); isService {
			mounts := func(m api.VolumeMount) bool { return m.Name == vol.Name }
			if slices.ContainsFunc(api.DataMounts(s, &s.Spec, 1), mounts) {
				return reflect.DeepEqual(&declared, vol)
			}
		}
	}
	return false
}

// volumeFacts returns the fields of a volume that the audit log shows. The URL of a backup target contains no
// credentials.
func volumeFacts(v *store.View, vol *api.Volume) []fact {
	var home, operation, schedule string
	if vol.Home != "" {
		home = NodeName(v, vol.Home)
	}
	if op := vol.Operation; op != nil {
		if operation = string(op.Kind); op.Backup != nil {
			operation += " " + op.Backup.Target.URL
		}
		if op.To != "" {
			operation += " to " + NodeName(v, op.To)
		}
	}
	for _, b := range vol.Backups() {
		switch {
		case b.Plan.Every == 0:
		case schedule == "":
			schedule = b.Plan.Every.String()
		default:
			schedule += " and " + b.Plan.Every.String() + " to " + b.Plan.Target.URL
		}
	}
	return []fact{{"home", home}, {"state", string(vol.State)}, {"operation", operation}, {"backup every", schedule}}
}

// fullBackupFacts returns the fields of a target for full backups that the audit log shows.
func fullBackupFacts(t *api.FullBackupTarget) []fact {
	var operation, schedule string
	every := t.Plan.Every
	if t.Run != nil {
		operation = "backup"
		every = cmp.Or(t.Run.Request.Every, every)
	}
	if every > 0 {
		schedule = every.String()
	}
	var verification, verifyEvery string
	if s := t.Verification.Status(); s != nil {
		verification = s.RunID
		if s.Every > 0 {
			verifyEvery = s.Every.String()
		}
	}
	return []fact{{"operation", operation}, {"backup every", schedule}, {"verification", verification}, {"verify every", verifyEvery}}
}

func restoreFacts(r *api.Restore) []fact {
	return []fact{{"backup", r.Status.Backup}, {"of stack", r.Request.Stack}, {"phase", string(r.Status.Phase)}}
}
