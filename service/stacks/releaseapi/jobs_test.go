package releaseapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

func asJob(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}} }

// complete stores a completed task for the current run of the job "migrate".
func (w *world) complete() {
	job := w.named("migrate")
	w.Put(&api.Task{
		Meta: api.Meta{ID: api.NewID()}, ServiceID: job.ID, Revision: job.Revision, Iteration: new(job.JobStatus.JobIteration.Index),
		DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateComplete},
	})
}

func TestRollbackRunsOnlyJobsThatHadNotCompleted(t *testing.T) {
	asGlobalJob := func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}} }
	for name, c := range map[string]struct {
		mode            func(*swarm.ServiceSpec)
		result          api.ReleaseResult
		completed, skip bool
	}{
		"release succeeded":      {asJob, ok, false, true},
		"global":                 {asGlobalJob, ok, false, true},
		"another service failed": {asJob, failed, true, true},
		"the job failed":         {asJob, failed, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.deploy(c.result, func() {
				w.set("migrate", c.mode, controltest.Image("app:1"))
				if c.completed {
					w.complete()
				}
			})
			w.deploy(ok, func() { w.set("migrate", controltest.Image("app:2")) })
			done, err := releaseapi.RollBack(t.Context(), w.LimitedTo("shop"), "shop", releaseapi.RollbackStep{To: 1, Kind: api.KindService, Name: "shop_migrate"})
			w.must(err)
			job := w.named("migrate")
			if job.Spec.TaskTemplate.ContainerSpec.Image != "app:1" || serviceapi.JobCompleted(w.View(), job) != c.skip || done.IsJobKept != c.skip {
				t.Errorf("the job is %+v, with the result %+v", job, done)
			}
			w.set("migrate", controltest.Image("app:2"))
			if serviceapi.JobCompleted(w.View(), w.named("migrate")) {
				t.Error("the next deployment does not run the job")
			}
		})
	}
}

func TestBookkeepingRunsNoJob(t *testing.T) {
	w := newWorld(t)
	w.set("migrate", asJob)
	w.complete()
	w.set("migrate", label(api.BuildInputsLabel, "other"))
	job := w.named("migrate")
	w.must(serviceapi.Update(w.announce(), w.Control, job.ID, serviceapi.UpdateRequest{Version: job.Version, Spec: job.Spec}))
	if !serviceapi.JobCompleted(w.View(), w.named("migrate")) {
		t.Error("the job runs again")
	}
	w.set("migrate")
	if serviceapi.JobCompleted(w.View(), w.named("migrate")) {
		t.Error("an update by hand does not run the job")
	}
}

// TestLateRollbackByTheCluster checks that a release whose update fails after the client has left is no rollback target.
func TestLateRollbackByTheCluster(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:1")
	w.deployImage(ok, "web:2")
	w.takeBack()
	w.check()
	w.wantHistory("1 succeeded: +web", "2 rolled back: web: image web:1 -> web:2")
	w.wantRollback(0, 1)
}
