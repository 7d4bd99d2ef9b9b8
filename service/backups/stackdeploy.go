package backups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// deployStack submits the deployment that restores a stack, and takes the notes and problems from its result.
func (r *restorer) deployStack(ctx context.Context, stored *api.Restore) error {
	if !stored.IsSubmitted {
		if err := r.submit(ctx, stored); err != nil {
			return err
		}
	}
	var d *api.StoredDeployment
	err := r.Await(ctx, func(v *store.View) bool {
		d, _ = v.Deployments.One(store.ByName, r.id)
		return d == nil || d.Status.HasEnded()
	}, api.KindDeployment)
	if err != nil {
		return err
	}
	r.archive = r.takeArchive() // A deployment that was canceled early has not taken the archive.
	r.describeResult(stored.Status, d)
	// The removal of the stack ends the deployment without any further step.
	if restoration := (volumeapi.Restoration{ID: r.id}); !restoration.IsCommitted(r.View()) {
		return restoration.Cancel(ctx, r.Control)
	}
	return nil
}

func (r *restorer) submit(ctx context.Context, stored *api.Restore) error {
	status := stored.Status
	submission := deployments.Submission{
		Stack:   status.Stack,
		Request: api.DeploymentRequest{ID: r.id, Backup: status.Backup, Source: "backup " + status.Backup},
		Who:     cmp.Or(stored.Who, r.CallerName()),
		Also: func(tx *store.Tx) error {
			now, exists := tx.Restores.Get(r.id)
			if !exists {
				return errors.New("the restore was removed")
			}
			now = api.Clone(now)
			now.IsSubmitted = true
			return tx.Put(now)
		},
	}
	for {
		submission.Now = r.Now()
		_, err := deployments.Submit(ctx, r.Store, submission)
		if !errors.Is(err, deployments.ErrBusy) || !notify.Sleep(ctx, retryDelay) {
			return err
		}
		r.step("waiting for a deployment of stack "+status.Stack, 0)
	}
}

// describeResult records how the deployment of a restore has ended. d is nil if it was deleted with its stack.
func (r *restorer) describeResult(status api.RestoreStatus, d *api.StoredDeployment) {
	if d == nil {
		r.problem("stack %s was removed during the restore", status.Stack)
		return
	}
	v := r.View()
	for _, restored := range status.Volumes {
		if vol, exists := v.Volumes.One(store.ByName, restored.Name); exists && r.request.Force && vol.RestoredBy == r.id && vol.Outcome != nil {
			r.note("volume %s %s", vol.Name, vol.Outcome.Text)
		}
	}
	if log, exists := v.DeploymentLogs.Get(d.ID); exists {
		for _, e := range log.Events {
			if e.Type == api.EventWarning {
				r.note("%s", e.Text)
			}
		}
	}
	if d.Status.Result != api.ReleaseSucceeded {
		r.problems = append(r.problems, problemsOf(deployments.ErrorOf(v, d))...)
	}
}

// problemsOf describes a deployment that has not succeeded. It returns at least one problem.
func problemsOf(failure *api.DeploymentError) (problems []string) {
	if failure == nil {
		return []string{"the restore was canceled after it had replaced the data: the services were started, but may not serve"}
	}
	for _, s := range failure.Services {
		lines := slices.Concat([]string{"service " + s.Name + " does not serve: " + s.Reason}, s.Details)
		problems = append(problems, strings.Join(lines, "\n    "))
	}
	for _, name := range failure.Skipped {
		problems = append(problems, "service "+name+" was not started, because a migration has failed")
	}
	if len(problems) == 0 {
		return []string{cmp.Or(failure.Message, failure.Next, "the deployment has failed")}
	}
	return problems
}
