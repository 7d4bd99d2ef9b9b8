package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// startedRun returns the number of the job run that has just started. It returns 0 if the job has no
// schedule, because the cluster records runs only for scheduled jobs.
func startedRun(ctx context.Context, cli *command.CLI, id string) (uint64, error) {
	service, _, err := cli.Client.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
	labels := service.Spec.Labels
	if err != nil || service.JobStatus == nil || labels[api.ScheduleLabel] == "" && labels["swarm.cronjob.enable"] == "" {
		return 0, err
	}
	return service.JobStatus.JobIteration.Index, nil
}

// waitForRun shows a service's progress like the wait function, and returns the result of one job run. The
// run may have finished before waitForRun was called. The run number comes from startedRun.
func waitForRun(ctx context.Context, cli *command.CLI, made manage.Change, name string, run uint64, quiet bool) error {
	if run == 0 {
		return wait(ctx, cli, made, name, quiet)
	}
	if err := waitWith(ctx, cli, made, name, quiet, manage.WaitOptions{Observe: observeRun(cli, run)}); err != nil {
		return err
	}
	changes := cli.Cluster().Changes()
	for deadline := time.Now().Add(recordedWithin); ; {
		runs, err := cli.Cluster().JobRuns(ctx, made.Service)
		if ctx.Err() != nil {
			return command.ErrInterrupted
		} else if err != nil {
			return fmt.Errorf("get the result of the job run: %w", err)
		}
		ended, err := outcome(runs, run)
		if ended {
			return err
		}
		if !time.Now().Before(deadline) { // A run of a global job may still be waiting for nodes that are down.
			if !quiet {
				fmt.Fprintf(cli.Out, "The job run is still in progress: see 'shoal service runs %s'\n", name)
			}
			return nil
		}
		if !changes.WaitUntil(ctx, deadline) {
			return command.ErrInterrupted
		}
	}
}

// observeRun returns an observer for one specific job run. The observer keeps tracking that run even if
// another run has started concurrently.
func observeRun(cli *command.CLI, run uint64) observer {
	return func(ctx context.Context, id string) (health.Observation, error) {
		o, err := observe.Service(ctx, cli.Cluster(), id)
		if err != nil || o.Service.JobStatus == nil || o.Service.JobStatus.JobIteration.Index == run {
			return o, err
		}
		runs, err := cli.Cluster().JobRuns(ctx, id)
		if err != nil {
			return o, err
		}
		job := *o.Service.JobStatus
		job.JobIteration.Index = run
		o.Service.JobStatus, o.Service.UpdateStatus = &job, &swarm.UpdateStatus{State: swarm.UpdateStateCompleted}
		// Clear the reason for the update status, because it describes the job's latest run and not the run
		// that is being observed.
		o.UpdateReason = nil
		for _, r := range runs {
			if r.Iteration == run && r.Result == "" {
				o.Service.UpdateStatus = nil
			} else if r.Iteration == run {
				o.Service.UpdateStatus.Message = cmp.Or(r.Err, string(r.Result))
			}
		}
		tasks, err := cli.Cluster().TasksWithReasons(ctx, filters.NewArgs(filters.Arg("service", id)))
		o.SetTasks(tasks)
		return o, err
	}
}

// recordedWithin is the time within which the managers record the result of a job run after the run's last
// task has exited.
const recordedWithin = 2 * time.Second

// outcome reports whether a job run has finished. It returns an error if the run did not complete successfully.
func outcome(runs []api.RunSummary, run uint64) (ended bool, err error) {
	i := slices.IndexFunc(runs, func(r api.RunSummary) bool { return r.Iteration == run })
	if i < 0 {
		return true, fmt.Errorf("the result of job run %d is unknown: only the last %d runs are recorded", run, api.MaxRuns)
	}
	switch r := runs[i]; {
	case r.Result == "" || r.Result == api.RunComplete:
		return r.Result != "", nil
	case r.Err != "":
		return true, fmt.Errorf("job %s: %s", r.Result, r.Err)
	default:
		return true, fmt.Errorf("job %s", r.Result)
	}
}
