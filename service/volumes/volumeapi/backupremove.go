package volumeapi

import (
	"context"
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// RemoveBackups removes backups of a volume from a backup target, together with the data that no other backup needs.
func RemoveBackups(ctx context.Context, c *control.Control, name string, r api.BackupRequest) (api.BackupsRemoved, error) {
	var removed api.BackupsRemoved
	if r.DryRun {
		return removed, noDryRun("the removal of backups")
	}
	if len(r.Remove) == 0 {
		return removed, control.Invalid("no backup is named: use --backup ID")
	}
	survey := volumes.NewSurvey(c.View())
	plan, all, err := listBackups(ctx, c, survey, name, r)
	if err != nil {
		return removed, err
	}
	byNode := map[string][]string{}
	for _, id := range r.Remove {
		nodeID, _ := holderOf(all, id)
		switch {
		case id == "":
			return removed, control.Invalid("--backup is empty: it must be the ID of a backup")
		case nodeID == "":
			return removed, notListed(survey, all, locationsOf(survey.Volume(name), plan), name, id)
		}
		byNode[nodeID] = append(byNode[nodeID], id)
	}
	for _, nodeID := range slices.Sorted(maps.Keys(byNode)) {
		job := api.VolumeJob{
			Kind:       api.JobRemoveBackup,
			Volumes:    []api.JobVolume{{Name: name}},
			Backup:     plan,
			ClusterID:  c.View().Cluster().ID,
			TakeOver:   r.TakeOver,
			Remove:     byNode[nodeID],
			RemoveLast: r.Force,
		}
		err := removeOnNode(ctx, c, nodeID, job, &removed)
		if err != nil && len(removed.IDs) == 0 {
			return removed, err
		}
		if err != nil {
			removed.Problem = err.Error()
			break
		}
	}
	return removed, nil
}

// removeOnNode runs a job on a node that removes backups. It adds the result to the argument removed, and
// updates the volume in the cluster state.
func removeOnNode(ctx context.Context, c *control.Control, nodeID string, job api.VolumeJob, removed *api.BackupsRemoved) error {
	result, err := c.Volumes.RunVolumeJob(ctx, nodeID, job, func(uint64) {})
	if err != nil {
		return refuse("%v", err)
	}
	report := result.Repository
	if report == nil {
		return refuse("node %s did not report which backups it removed: check its log", control.NodeName(c.View(), nodeID))
	}
	removed.IDs = append(removed.IDs, report.Removed...)
	removed.Freed += report.Freed
	if report.PruneProblem != "" {
		removed.Problem = report.PruneProblem
	}
	return update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u := survey.Volume(job.Volumes[0].Name)
		if u == nil || u.BackupTo(job.Backup) == nil {
			return nil, nil
		}
		u.BackupsRemoved(job.Backup, nodeID, result)
		return volumes.Group{u}, nil
	})
}
