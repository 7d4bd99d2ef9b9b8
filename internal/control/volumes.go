package control

import (
	"context"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// VolumeNodes has nodes work with their volumes.
type VolumeNodes interface {
	// InspectVolumes asks some nodes, or all, and returns the answers so far when ctx ends. With measure,
	// they also find the sizes that they can within a few seconds.
	InspectVolumes(ctx context.Context, names []string, measure bool, only ...string) api.VolumeAnswers
	// RunVolumeJob has a node do a job. Errors of kind errdefs.ErrUnavailable say that some node or
	// engine could not be reached.
	RunVolumeJob(ctx context.Context, nodeID string, job api.VolumeJob, progress func(bytes uint64)) (api.JobResult, error)
}

type noVolumeNodes struct{}

func (noVolumeNodes) InspectVolumes(context.Context, []string, bool, ...string) api.VolumeAnswers {
	return nil
}

func (noVolumeNodes) RunVolumeJob(context.Context, string, api.VolumeJob, func(uint64)) (api.JobResult, error) {
	return api.JobResult{}, errdefs.ErrUnavailable.WithMessage("no node is connected")
}

// hasHomes reports whether there are volumes with a home, or are about to be.
func hasHomes(v *store.View) bool {
	for s := range v.Services.All() {
		if len(s.Homes) > 0 {
			return true
		}
	}
	return v.Volumes.Len() > 0
}

// hasSeveralSchedules reports whether a volume has more backup schedules than an older manager keeps.
func hasSeveralSchedules(v *store.View) bool {
	for vol := range v.Volumes.All() {
		if vol.BackupSchedules() > 1 {
			return true
		}
	}
	return false
}

// volumeFacts are what the audit log shows of a volume. The URL of a target has no credentials.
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
