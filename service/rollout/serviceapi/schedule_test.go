package serviceapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func job(s *swarm.ServiceSpec) {
	s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
}

// labels returns an option that sets a service's labels from name=value strings.
func labels(list ...string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{}
		for _, l := range list {
			name, value, _ := strings.Cut(l, "=")
			s.Labels[name] = value
		}
	}
}

func force(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }

func TestScheduleIsChecked(t *testing.T) {
	w := controltest.New(t)
	for _, c := range []struct {
		labels, want string
		mode         func(*swarm.ServiceSpec)
	}{
		{"shoal.schedule=0 3 * *", "label shoal.schedule=0 3 * *: the schedule has 4 fields", job},
		{"shoal.schedule=0 24 * * *", `hour "24": "24" must be 0 to 23, as in "8-18"`, job},
		{"shoal.schedule=0 0 31 2 *", `the schedule "0 0 31 2 *" never matches`, job},
		{"shoal.schedule=@daily|shoal.schedule.timezone=Mars", `label shoal.schedule.timezone=Mars: time zone "Mars" is not known: use a name such as Europe/Berlin`, job},
		{"shoal.schedule=TZ=Mars @daily", `label shoal.schedule=TZ=Mars @daily: time zone "Mars" is not known`, job},
		{"shoal.schedule=@daily|shoal.schedule.overlap=twice", "must be skip, replace or allow", job},
		{"shoal.schedule=@daily", "only jobs can have a schedule: use --mode replicated-job or global-job, or set deploy.mode", nil},
		{"shoal.schedule.overlap=skip", "has no effect without a schedule", job},
		{"shoal.schedule=@daily|swarm.cronjob.enable=true", "a service has one schedule", job},
		{"shoal.autoscale=1-3|swarm.cronjob.enable=true|swarm.cronjob.schedule=@daily", "a service with a schedule cannot be autoscaled", nil},
		{"swarm.cronjob.enable=yes", "must be true or false", nil},
		{"swarm.cronjob.enable=true", "label swarm.cronjob.schedule=: the schedule has 0 fields", nil},
		{"swarm.cronjob.enable=true|swarm.cronjob.schedule=@daily|swarm.cronjob.replicas=0", "must be a number from 1", nil},
	} {
		s := controltest.Spec("backup", labels(strings.Split(c.labels, "|")...))
		if c.mode != nil {
			c.mode(&s)
		}
		_, err := serviceapi.Create(t.Context(), w.Control, s, "")
		controltest.WantError(t, err, errdefs.IsInvalidArgument, c.want)
	}
}

func TestScheduledService(t *testing.T) {
	w := controltest.New(t)
	w.Now = func() time.Time { return time.Date(2026, 12, 19, 12, 0, 0, 0, time.UTC) }
	s := w.Create(controltest.Spec("backup", job, labels("shoal.schedule=30 3 * * *", "shoal.schedule.timezone=Europe/Berlin")))
	expect := func(what string, iteration uint64, status string) {
		t.Helper()
		got, err := serviceapi.Get(w.Control, "backup", false)
		if err != nil {
			t.Fatal(err)
		}
		note := ""
		if got.UpdateStatus != nil {
			note = string(got.UpdateStatus.State) + ": " + got.UpdateStatus.Message
		}
		if got.JobStatus.JobIteration.Index != iteration || note != status {
			t.Errorf("%s: iteration %d, %q; want %d, %q", what, got.JobStatus.JobIteration.Index, note, iteration, status)
		}
	}
	const waits = "completed: next run at 2026-12-20 03:30:00 CET"
	expect("created", 0, waits)
	s = w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "busybox:2" })
	expect("updated", 0, waits)
	if err := serviceapi.Run(t.Context(), w.Control, "backup"); err != nil {
		t.Fatal(err)
	}
	// The update status has no state during a run, so that clients wait for the run's tasks.
	const runs = ": next run at 2026-12-20 03:30:00 CET; running since 2026-12-19 12:00:00 UTC"
	expect("run by hand", 1, runs)
	one := uint64(1)
	w.Put(&api.Task{Meta: api.Meta{ID: "t1"}, ServiceID: s.ID, Iteration: &one, DesiredState: swarm.TaskStateRunning})
	controltest.WantError(t, serviceapi.Run(t.Context(), w.Control, "backup"), errdefs.IsFailedPrecondition, "has been running since 2026-12-19 12:00:00 UTC")
	w.Change(s.ID, force)
	expect("forced", 2, runs)
	list, err := serviceapi.Runs(w.Control, "backup")
	if err != nil || len(list) != 2 || list[1].Result != api.RunReplaced || len(list[1].Tasks) != 1 {
		t.Errorf("runs %+v, %v", list, err)
	}
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) })
	controltest.WantError(t, serviceapi.Run(t.Context(), w.Control, "backup"), errdefs.IsFailedPrecondition, "is stopped")
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, false) })
	expect("stopped and started", 2, waits+"; last run stopped after 0s")
	w.Change(s.ID, labels())
	expect("without a schedule", 2, "completed: no schedule; last run stopped after 0s")
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) })
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, false) })
	expect("stopped and started again", 2, "completed: no schedule; last run stopped after 0s")
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "busybox:3" })
	// Without a schedule, an update starts the job like any regular job.
	expect("updated", 3, ": no schedule; running since 2026-12-19 12:00:00 UTC")
	if list, err := serviceapi.Runs(w.Control, "backup"); err != nil || len(list) != 3 {
		t.Errorf("runs %+v, %v", list, err)
	}
	w.Create(controltest.Spec("once", job))
	if _, err := serviceapi.Runs(w.Control, "once"); err == nil || !strings.Contains(err.Error(), "has no schedule") {
		t.Error(err)
	}
}

// TestRunsAtOnce checks that a user can start a job run while other runs are in progress, up to a limit, and
// that the service's task counts include all runs.
func TestRunsAtOnce(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("backup", job, labels("shoal.schedule=@daily", "shoal.schedule.overlap=allow")))
	for i := range uint64(api.MaxOpenRuns) {
		if err := serviceapi.Run(t.Context(), w.Control, "backup"); err != nil {
			t.Fatal(err)
		}
		task := &api.Task{Meta: api.Meta{ID: fmt.Sprint("t", i)}, ServiceID: s.ID, NodeID: "n1", Iteration: new(i + 1), DesiredState: swarm.TaskStateRunning}
		task.Status.State = swarm.TaskStateRunning
		w.Put(task)
	}
	controltest.WantError(t, serviceapi.Run(t.Context(), w.Control, "backup"), errdefs.IsFailedPrecondition, "has 10 runs that have not ended")
	w.Put(&api.Node{Meta: api.Meta{ID: "n1"}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}})
	all, err := serviceapi.List(w.Control, filters.NewArgs(), true)
	if err != nil || all[0].ServiceStatus.RunningTasks != 10 || all[0].ServiceStatus.DesiredTasks != 10 {
		t.Errorf("status %+v, %v", all[0].ServiceStatus, err)
	}
	w.Change(s.ID, force) // A forced update replaces the runs in progress with a new run.
	if runs, err := serviceapi.Runs(w.Control, "backup"); err != nil || len(runs) != api.MaxRuns || runs[0].Result != "" || runs[9].Result != api.RunReplaced {
		t.Errorf("runs %+v, %v", runs, err)
	}
}

// TestRunThatFails checks the status of a job run whose tasks always fail. The status must say how often the
// tasks failed, why, and when the next attempt starts.
func TestRunThatFails(t *testing.T) {
	w := controltest.New(t)
	now := time.Date(2026, 12, 19, 12, 0, 0, 0, time.UTC)
	w.Now = func() time.Time { return now }
	s := w.Create(controltest.Spec("backup", job, labels("shoal.schedule=@daily")))
	if err := serviceapi.Run(t.Context(), w.Control, "backup"); err != nil {
		t.Fatal(err)
	}
	failed := &api.Task{Meta: api.Meta{ID: "t1"}, ServiceID: s.ID, Iteration: new(uint64(1)), DesiredState: swarm.TaskStateShutdown, RestartCount: 3}
	failed.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "task: non-zero exit (1)"}
	next := &api.Task{Meta: api.Meta{ID: "t2"}, ServiceID: s.ID, Iteration: new(uint64(1)), DesiredState: swarm.TaskStateReady, RestartCount: 4, NotBefore: now.Add(time.Minute)}
	expect := func(state api.RunState, failures uint64, text string) {
		t.Helper()
		runs, err := serviceapi.Runs(w.Control, "backup")
		if err != nil || runs[0].State != state || runs[0].Failures != failures || runs[0].RetryAt.IsZero() == (state == api.RunRetrying) {
			t.Errorf("run %+v, %v", runs[0], err)
		}
		if now, err := serviceapi.Get(w.Control, "backup", false); err != nil || !strings.HasSuffix(now.UpdateStatus.Message, text) {
			t.Errorf("message %q, want %q", now.UpdateStatus.Message, text)
		}
	}
	w.Put(failed)
	w.Put(next)
	expect(api.RunRetrying, 4, "; 4 failed since 2026-12-19 12:00:00 UTC, next attempt at 2026-12-19 12:01:00 UTC: task: non-zero exit (1)")
	next = api.Clone(next)
	next.DesiredState, next.NotBefore = swarm.TaskStateRunning, now
	w.Put(next)
	expect(api.RunRunning, 4, "; running since 2026-12-19 12:00:00 UTC, 4 failed: task: non-zero exit (1)")
	next = api.Clone(next)
	next.Status = swarm.TaskStatus{State: swarm.TaskStatePending, Err: "no suitable node"}
	w.Put(next)
	expect(api.RunWaiting, 4, "; waiting since 2026-12-19 12:00:00 UTC, 4 failed: no suitable node")
	next = api.Clone(next)
	next.DesiredState, next.Status = swarm.TaskStateReady, swarm.TaskStatus{State: swarm.TaskStateReady}
	w.Put(next)
	expect(api.RunWaiting, 4, "; waiting since 2026-12-19 12:00:00 UTC, 4 failed: an earlier task has not ended yet")
}

// TestRunOutdatesNoPlan checks that a stack's change index is updated when its jobs are changed, but not when
// the jobs run. A job run therefore does not invalidate a deployment plan.
func TestRunOutdatesNoPlan(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("backup", job, labels("shoal.schedule=@daily", api.StackLabel+"=shop")))
	before := control.StackIndex(w.View(), "shop")
	if err := serviceapi.Run(t.Context(), w.Control, "backup"); err != nil {
		t.Fatal(err)
	}
	if control.StackIndex(w.View(), "shop") != before {
		t.Error("a run outdates plans")
	}
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Mode.ReplicatedJob.TotalCompletions = new(uint64(3)) })
	if control.StackIndex(w.View(), "shop") == before {
		t.Error("a change of the job outdates no plan")
	}
}

func TestCronjobAddOn(t *testing.T) {
	w := controltest.New(t)
	zero := uint64(0)
	s := w.Create(controltest.Spec("backup", labels("swarm.cronjob.enable=true", "swarm.cronjob.schedule=0 0 3 * * *", "swarm.cronjob.capabilities=net_admin, SYS_TIME"),
		func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &zero} }))
	// The capabilities from the label must be in the revision that the tasks use, but not in the user's spec.
	capabilities := func(want string) {
		t.Helper()
		now := w.Service(s.ID)
		r, _ := w.View().Revisions.Get(now.Revision)
		if got := strings.Join(r.Spec.TaskTemplate.ContainerSpec.CapabilityAdd, " "); got != want || now.Spec.TaskTemplate.ContainerSpec.CapabilityAdd != nil {
			t.Errorf("capabilities: %q, want %q; in the spec: %q", got, want, now.Spec.TaskTemplate.ContainerSpec.CapabilityAdd)
		}
	}
	capabilities("CAP_NET_ADMIN CAP_SYS_TIME")
	first := s.Revision
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels["note"] = "x" })
	if now := w.Service(s.ID); now.Revision != first {
		t.Error("another label made a revision")
	}
	w.Change(s.ID, func(s *swarm.ServiceSpec) { delete(s.Labels, "swarm.cronjob.capabilities") })
	capabilities("")
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels["swarm.cronjob.capabilities"] = "SYS_TIME" })
	capabilities("CAP_SYS_TIME")
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "busybox:2" })
	if err := w.RollBackTo(s.ID, "3"); err != nil {
		t.Fatal(err)
	}
	capabilities("CAP_SYS_TIME")
	s = w.Service(s.ID)
	// Simulate that the swarm-cronjob add-on is also running and tries to start the job.
	addon := w.Change(s.ID, func(next *swarm.ServiceSpec) {
		next.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		next.TaskTemplate.ForceUpdate = s.Version
	})
	if addon != s {
		t.Errorf("the add-on changed the service: %+v", addon)
	}
	if s = w.Change(s.ID, force); s.JobStatus.JobIteration.Index != 1 || s.Schedule.Open() == nil {
		t.Errorf("a user did not start it: %+v", s.Schedule)
	}
}

// TestCronjobIsTakenOver checks that the swarm-cronjob add-on keeps starting a service that an earlier shoal
// release stored. shoal takes over the schedule once a user updates the service.
func TestCronjobIsTakenOver(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("backup", labels("swarm.cronjob.enable=true", "swarm.cronjob.schedule=@daily")))
	s = api.Clone(s)
	s.Schedule, s.JobStatus = nil, nil
	w.Put(s)
	start := func(next *swarm.ServiceSpec) {
		now, _ := w.View().Services.Get(s.ID)
		next.TaskTemplate.ForceUpdate = now.Version
	}
	for _, step := range []struct {
		what   string
		change func(*swarm.ServiceSpec)
		taken  bool
	}{
		{"by the add-on", start, false},
		{"by a user", force, true},
	} {
		if now := w.Change(s.ID, step.change); (now.Schedule != nil) != step.taken || now.Spec.TaskTemplate.ForceUpdate == 0 {
			t.Errorf("%s: schedule %+v", step.what, now.Schedule)
		}
		e, err := serviceapi.Explain(w.Control, "backup")
		if note := strings.Join(e.Notes, "; "); err != nil || strings.Contains(note, "only swarm-cronjob starts this job") == step.taken {
			t.Errorf("%s: notes %q, %v", step.what, note, err)
		}
		// Simulate a run, which also increases the service's version. Otherwise the counter set by --force
		// would equal the version, which is how the add-on's updates are recognized.
		run := api.Clone(w.Service(s.ID))
		rollouttest.SetStatus(run, nil, nil)
		w.Put(run)
	}
}
