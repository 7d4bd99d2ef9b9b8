package serviceapi_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestHistoryAndBack checks that a service can be rolled back to any revision, and that the rollback does not
// change the replica count or the labels.
func TestHistoryAndBack(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Env = []string{"TOKEN=s3cret", "A=1"}
		s.Labels = map[string]string{"shoal.revision": "first"}
	}))
	w.Change(s.ID, func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Image = "nginx:2"
		s.TaskTemplate.ContainerSpec.Env = []string{"TOKEN=0ther", "B=1"}
		s.TaskTemplate.ContainerSpec.StopGracePeriod = new(time.Second)
		s.Labels = nil
	})
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	w.Change(s.ID, func(s *swarm.ServiceSpec) {
		s.Mode.Replicated.Replicas = new(uint64(7)) // Changing the replica count does not create a revision.
		s.Labels = map[string]string{"team": "a"}
	})
	history := func() (out []string) {
		all, err := serviceapi.History(w.Control, "web")
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range all {
			line := strings.Join(r.Changes, ", ")
			if r.Current {
				line += " *"
			}
			out = append(out, r.Name+"|"+line)
		}
		return out
	}
	first := w.Service(s.ID)
	want := []string{"|restarted *", "|image nginx:1 -> nginx:2, -env A, +env B, env TOKEN, stop grace period", "first|"}
	got := history()
	got[1] = strings.Replace(got[1], s.Spec.TaskTemplate.ContainerSpec.Image, "nginx:1", 1)
	if !slices.Equal(got, want) {
		t.Errorf("history %q, want %q", got, want)
	}
	controltest.WantError(t, w.RollBackTo(s.ID, "9"), errdefs.IsNotFound, "revision 9 of service web not found")
	controltest.WantError(t, w.RollBackTo(s.ID, "third"), errdefs.IsNotFound, "revision third of service web")
	controltest.WantError(t, w.RollBackTo(s.ID, "3"), errdefs.IsFailedPrecondition, "is already at revision 3")
	if err := w.RollBackTo(s.ID, "first"); err != nil {
		t.Fatal(err)
	}
	back := w.Service(s.ID)
	if back.Revision != s.Revision || *back.Spec.Mode.Replicated.Replicas != 7 || back.Spec.Labels["team"] != "a" ||
		back.Spec.Labels["shoal.revision"] != "first" || back.UpdateStatus.Message != "manually requested rollback to revision 1" ||
		back.PreviousRevision != first.Revision {
		t.Errorf("after going back: %+v", back)
	}
	if got := history(); !strings.HasSuffix(got[2], " *") {
		t.Errorf("history after going back: %q", got)
	}
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "nginx:3" })
	if all, _ := serviceapi.History(w.Control, "web"); all[0].Number != 4 || all[0].From != 1 {
		t.Errorf("the next revision is %+v", all[0])
	}
}

// TestHistoryOfLabels checks that the service history names the change when a revision differs only in labels
// that affect the service's tasks.
func TestHistoryOfLabels(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", controltest.Publish(controltest.Host(80, 8080))))
	for _, step := range []struct{ label, value, want string }{
		{api.ReadyLabel, "start", "+label shoal.ready"},
		{api.HostIPLabel, "127.0.0.1", "published ports"},
	} {
		w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels[step.label] = step.value })
		if all, err := serviceapi.History(w.Control, "web"); err != nil || strings.Join(all[0].Changes, ", ") != step.want {
			t.Errorf("%s: %+v, %v, want %q", step.label, all[0], err, step.want)
		}
	}
}

// TestStopIsNoRevision checks that stopping and starting a service does not change its rollback target, and
// that a rollback does not stop or start a service.
func TestStopIsNoRevision(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web"))
	two := w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "nginx:2" })
	stop := func(stopped bool) *api.Service {
		return w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, stopped) })
	}
	if now := stop(true); !now.Settings().Stopped || now.Revision != two.Revision || now.PreviousRevision != s.Revision {
		t.Fatalf("stopped: %+v", now)
	}
	if status, _ := serviceapi.List(w.Control, filters.NewArgs(), true); status[0].ServiceStatus.DesiredTasks != 0 {
		t.Errorf("a stopped service wants %d tasks", status[0].ServiceStatus.DesiredTasks)
	}
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "nginx:3" })
	if now := stop(false); now.UpdateStatus == nil || now.UpdateStatus.State != swarm.UpdateStateUpdating || now.UpdateStatus.StartedAt == nil {
		t.Errorf("who waits for the start sees %+v", now.UpdateStatus)
	}
	if err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: w.Service(s.ID).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	if now := w.Service(s.ID); now.Settings().Stopped || now.Revision != two.Revision {
		t.Errorf("a rollback stopped the service, or went elsewhere: %+v", now)
	}
}

// TestJobRuns checks that every update of a job starts a new run, except for an update that stops the job.
func TestJobRuns(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("work", func(s *swarm.ServiceSpec) {
		s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: new(uint64(3))}}
	}))
	if s.JobStatus == nil || s.JobStatus.JobIteration.Index != 0 || s.JobStatus.LastExecution.IsZero() {
		t.Fatalf("job status %+v", s.JobStatus)
	}
	if j := s.Spec.Mode.ReplicatedJob; *j.TotalCompletions != 3 {
		t.Errorf("%d completions, want as many as run at once", *j.TotalCompletions)
	}
	for i, tt := range []struct {
		change func(*swarm.ServiceSpec)
		want   uint64
	}{
		{func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }, 1},
		{func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) }, 1},
		{func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, false) }, 1},
		{func(s *swarm.ServiceSpec) { s.Mode.ReplicatedJob.TotalCompletions = new(uint64(9)) }, 2},
	} {
		if now := w.Change(s.ID, tt.change); now.JobStatus.JobIteration.Index != tt.want {
			t.Errorf("step %d: run %d, want %d", i, now.JobStatus.JobIteration.Index, tt.want)
		}
	}
	if err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: w.Service(s.ID).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	if now := w.Service(s.ID); now.JobStatus.JobIteration.Index != 3 || now.UpdateStatus != nil {
		t.Errorf("after a rollback: run %d, %+v", now.JobStatus.JobIteration.Index, now.UpdateStatus)
	}
}

// TestForgottenTasks checks that task lists omit removed tasks on a node that is DOWN.
func TestForgottenTasks(t *testing.T) {
	w := controltest.New(t)
	for id, state := range map[string]swarm.NodeState{"up": swarm.NodeStateReady, "down": swarm.NodeStateDown} {
		err := w.Update(t.Context(), func(tx *store.Tx) error {
			for _, desired := range []swarm.TaskState{swarm.TaskStateRemove, swarm.TaskStateShutdown} {
				if err := tx.Put(&api.Task{Meta: api.Meta{ID: id + string(desired)}, NodeID: id, DesiredState: desired}); err != nil {
					return err
				}
			}
			return tx.Put(&api.Node{Meta: api.Meta{ID: id}, Status: swarm.NodeStatus{State: state}})
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	all, err := serviceapi.Tasks(w.Control, filters.NewArgs())
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, task := range all {
		ids = append(ids, task.ID)
	}
	slices.Sort(ids)
	if want := []string{"downshutdown", "upremove", "upshutdown"}; !slices.Equal(ids, want) {
		t.Errorf("listed %v, want %v", ids, want)
	}
}

// TestCompletedTwice checks that a job's progress counts completed slots, not completed tasks.
func TestCompletedTwice(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("work", func(s *swarm.ServiceSpec) {
		s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: new(uint64(2))}}
	}))
	err := w.Update(t.Context(), func(tx *store.Tx) error {
		for id, slot := range map[string]int{"lost": 0, "successor": 0, "other": 1} {
			task := &api.Task{Meta: api.Meta{ID: id}, ServiceID: s.ID, Revision: s.Revision, Slot: slot, Iteration: new(uint64)}
			task.Status.State = swarm.TaskStateComplete
			if err := tx.Put(task); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if all, err := serviceapi.List(w.Control, filters.NewArgs(), true); err != nil || all[0].ServiceStatus.CompletedTasks != 2 {
		t.Errorf("%+v, %v, want 2 completed", all[0].ServiceStatus, err)
	}
}

// TestNothingChanged checks that an update without changes does not change the service's rollback target.
func TestNothingChanged(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web"))
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"X=1"} })
	w.Change(s.ID, func(*swarm.ServiceSpec) {})
	if err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: w.Service(s.ID).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	if now := w.Service(s.ID); now.Revision != s.Revision || len(now.Spec.TaskTemplate.ContainerSpec.Env) != 0 {
		t.Errorf("gone back to revision %s, want %s", now.Revision, s.Revision)
	}
}

// TestPreviousSpecAsClientsSeeIt checks the previous spec that the API returns. Tools compare it with the
// current spec to find out whether their update changed anything. The rollback target is independent of this
// previous spec.
func TestPreviousSpecAsClientsSeeIt(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web"))
	images := func() (previous, now string) {
		t.Helper()
		shown, err := serviceapi.Get(w.Control, "web", false)
		if err != nil || shown.PreviousSpec == nil {
			t.Fatalf("no previous spec: %v", err)
		}
		return shown.PreviousSpec.TaskTemplate.ContainerSpec.Image, shown.Spec.TaskTemplate.ContainerSpec.Image
	}
	w.Change(s.ID, func(*swarm.ServiceSpec) {})
	if previous, now := images(); previous != now {
		t.Errorf("first update, of nothing: %s, then %s", previous, now)
	}
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "b" })
	if previous, now := images(); previous != "busybox" || now != "b" {
		t.Errorf("another image: %s, then %s", previous, now)
	}
	w.Change(s.ID, func(*swarm.ServiceSpec) {})
	if previous, now := images(); previous != "b" || now != "b" {
		t.Errorf("the same image again: %s, then %s", previous, now)
	}
	if err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: w.Service(s.ID).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	if previous, now := images(); previous != "b" || now != "busybox" {
		t.Errorf("after the rollback: %s, then %s", previous, now)
	}
}
