package swarm

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

// restoreResult is what "backup restore" prints with --format.
type restoreResult struct {
	// Status is restored, incomplete, running, planned or failed.
	Status string
	Error  string `json:",omitempty"`
	api.RestorePlan
	Problems []string `json:",omitempty"`
}

func (r *restoreResult) set(s api.RestoreStatus) {
	r.RestorePlan = api.RestorePlan{Backup: s.Backup, SavedAt: s.SavedAt, Stacks: s.Stacks, Volumes: s.Volumes, Notes: s.Notes}
	r.Problems = s.Problems
	switch {
	case s.Phase != api.RestoreEnded:
		r.Status = "running"
	case len(s.Problems) > 0:
		r.Status = "incomplete"
	default:
		r.Status = "restored"
	}
}

func runRestore(ctx context.Context, cli *command.CLI, in command.Input) error {
	result := &restoreResult{Status: "failed"}
	return cli.WithResult(in, func() error { return restoreBackup(ctx, cli, in, result) }, func(err error) any {
		if err != nil {
			result.Error = err.Error()
		}
		return result
	})
}

func readPlan(ctx context.Context, cluster *client.Client, r api.RestoreRequest, isInCluster bool) (plan api.RestorePlan, err error) {
	if isInCluster {
		plan, err = cluster.PlanRestore(ctx, r)
	}
	if !isInCluster || api.ReasonOf(err).Code == api.ReasonClusterEmpty {
		plan, err = cluster.PlanClusterRestore(ctx, r)
	}
	return plan, err
}

// planRestore prints what a restore would do.
func planRestore(ctx context.Context, cli *command.CLI, r api.RestoreRequest, isInCluster bool, result *restoreResult) error {
	plan, err := readPlan(ctx, cli.Cluster(), r, isInCluster)
	if err != nil {
		return err
	}
	result.Status, result.RestorePlan = "planned", plan
	var p format.Page
	p.Line("Would restore %s", health.NameBackupIn(plan.Backup, plan.SavedAt, time.Local))
	for _, v := range plan.Volumes {
		p.Line("  %s", describeRestoredVolume(plan.Backup, v))
	}
	list := func(what string, names []string) {
		if len(names) > 0 {
			p.Line("  %s: %s", what, strings.Join(names, ", "))
		}
	}
	list("stacks", plan.Stacks)
	list("services", plan.Services)
	list("services to remove", plan.Removed)
	for _, note := range plan.Notes {
		p.Line("Note: %s", note)
	}
	if plan.NeedsForce && r.Stack != "" {
		p.Line("The images, secrets and variables return to those of the backup, too.")
	}
	if plan.NeedsForce && !r.Force {
		p.Line("The restore needs --force.")
	}
	p.Line("This was a dry run: nothing was changed.")
	return p.Flush(cli.Out)
}

func describeRestoredVolume(backupID string, v api.RestoredVolume) string {
	text := fmt.Sprintf("volume %s (%s)", v.Name, size(v.Bytes))
	if v.HostPath != "" {
		text += " at " + v.HostPath
	}
	if !v.At.IsZero() {
		text += ", with the writes until " + health.TimeToCopy(backupID, v.At).Format(time.DateTime) + " UTC"
	}
	switch {
	case v.Replaces:
		text += ": replaces the present data, which is set aside"
	case v.HostPath != "":
		text += ": any files there are set aside"
	}
	return text
}
