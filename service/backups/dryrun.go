package backups

import (
	"context"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// PlanRestore returns what StartRestore would do.
func PlanRestore(ctx context.Context, c *control.Control, open Opener, r api.RestoreRequest) (api.RestorePlan, error) {
	v := c.View()
	last := restoreOf(v, destination(r))
	isRunning := last != nil && last.Status.Phase != api.RestoreEnded
	if r.Stack == "" && !isRunning && (last == nil || len(last.Status.Problems) == 0) {
		return api.RestorePlan{}, errInCluster(v)
	}
	if isRunning && r.Stack != "" && isRepetition(r, last) { // A user who waits for it again needs no target.
		s := last.Status
		return api.RestorePlan{Backup: s.Backup, SavedAt: s.SavedAt, Stacks: []string{s.Stack}, Volumes: s.Volumes, Notes: s.Notes}, nil
	}
	if r.Stack == "" && isRepetition(r, last) {
		r.Backup = last.Status.Backup
	}
	return dryRun(ctx, open, r, v, func(archive Archive, b Backup) (api.RestorePlan, error) {
		if r.Stack != "" {
			p, err := readStackPlan(ctx, v, archive, b, r, false)
			if err != nil {
				return api.RestorePlan{}, err
			}
			return p.summary(v), nil
		}
		plan := clusterPlan(b)
		plan.Volumes = slices.DeleteFunc(plan.Volumes, func(restored api.RestoredVolume) bool {
			vol, exists := v.Volumes.One(store.ByName, restored.Name)
			return !exists || !vol.Awaited
		})
		return plan, nil
	})
}

// PlanClusterRestore returns what RestoreCluster would do.
func PlanClusterRestore(ctx context.Context, open Opener, r api.RestoreRequest) (api.RestorePlan, error) {
	if r.Stack != "" {
		return api.RestorePlan{}, errStackWithoutCluster
	}
	return dryRun(ctx, open, r, nil, func(_ Archive, b Backup) (api.RestorePlan, error) { return clusterPlan(b), nil })
}

func dryRun(
	ctx context.Context, open Opener, r api.RestoreRequest, v *store.View, planFor func(Archive, Backup) (api.RestorePlan, error),
) (api.RestorePlan, error) {
	if err := validateRestore(r); err != nil {
		return api.RestorePlan{}, err
	}
	archive, err := openForRequest(ctx, open, OpenOptions{FullBackupAccess: r.FullBackupAccess})
	if err != nil {
		return api.RestorePlan{}, err
	}
	defer archive.Close()
	b, notes, err := choose(ctx, archive, r, v)
	if err != nil {
		return api.RestorePlan{}, refusal(err)
	}
	plan, err := planFor(archive, b)
	plan.Backup, plan.SavedAt, plan.Notes = b.ID, b.At(), slices.Concat(notes, plan.Notes)
	return plan, refusal(err)
}

func clusterPlan(b Backup) api.RestorePlan {
	plan := api.RestorePlan{Stacks: b.Stacks, Notes: []string{"volumes on nodes that still run keep their newer data"}}
	for _, d := range b.Data {
		plan.Volumes = append(plan.Volumes, api.RestoredVolume{Name: d.Name, HostPath: d.HostPath, Bytes: uint64(d.Size.Bytes), At: d.At})
	}
	plan.Notes = append(plan.Notes, b.missingNotes()...)
	return plan
}

func (b Backup) missingNotes() (notes []string) {
	for _, missing := range b.Missing {
		notes = append(notes, "the backup is incomplete: "+missing)
	}
	return notes
}

// summary compares the plan of a stack with the cluster.
func (p *stackPlan) summary(v *store.View) api.RestorePlan {
	plan := api.RestorePlan{Stacks: []string{p.stack}, Notes: p.notes}
	for _, d := range p.data {
		vol, exists := v.Volumes.One(store.ByName, d.name)
		hasData := exists && vol.Created && vol.Lost == ""
		plan.Volumes = append(plan.Volumes, api.RestoredVolume{
			Name: d.name, HostPath: d.hostPath, Bytes: uint64(d.saved.Size.Bytes), At: d.saved.At, Replaces: hasData,
		})
		plan.NeedsForce = plan.NeedsForce || hasData
	}
	for _, s := range p.services {
		plan.Services = append(plan.Services, s.Name)
	}
	for had := range v.Services.By(store.ByStack, p.stack) {
		plan.NeedsForce = true
		if p.service(had.Spec.Name) == nil {
			plan.Removed = append(plan.Removed, had.Spec.Name)
		}
	}
	slices.Sort(plan.Removed)
	return plan
}
