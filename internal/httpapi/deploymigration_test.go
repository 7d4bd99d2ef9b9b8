package httpapi

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// addJobTask stores a task for the current run of the job "migrate".
func (s shop) addJobTask(state swarm.TaskState) {
	job := s.service("migrate")
	s.must(s.node.store.Update(s.t.Context(), func(tx *store.Tx) error {
		return tx.Put(&api.Task{
			Meta: api.Meta{ID: api.NewID()}, ServiceID: job.ID, Revision: job.Revision, Iteration: new(job.JobStatus.JobIteration.Index),
			DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state, Timestamp: time.Now()},
		})
	}))
}

func TestDeploymentRetriesOnlyFailedJobs(t *testing.T) {
	const file = `services: {migrate: {image: "app:1", deploy: {mode: replicated-job}}}`
	for name, c := range map[string]struct {
		// The job gets these tasks before the plan is made, and between the plan and the first write.
		before, meanwhile swarm.TaskState
		retried           bool
	}{
		"failed":                   {swarm.TaskStateFailed, "", true},
		"completed":                {swarm.TaskStateComplete, "", false},
		"has not started":          {swarm.TaskStatePending, "", false},
		"fails after the plan":     {swarm.TaskStatePending, swarm.TaskStateFailed, true},
		"restarts after the plan":  {swarm.TaskStateFailed, swarm.TaskStateStarting, false},
		"completes after the plan": {swarm.TaskStateFailed, swarm.TaskStateComplete, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, options := newShop(t), deploy.Options{Detach: true}
			s.must(s.deploy(file, options, nil))
			s.addJobTask(c.before)
			run := s.service("migrate").JobStatus.JobIteration
			s.must(s.deploy(file, options, func(e events.Event) {
				applying, ok := e.(deploy.Applying)
				if !ok {
					return
				}
				if applying.Plan.Empty() == (c.before == swarm.TaskStateFailed) {
					t.Errorf("the plan is %+v", applying.Plan.Changes)
				}
				if c.meanwhile != "" {
					s.addJobTask(c.meanwhile)
				}
			}))
			if retried := s.service("migrate").JobStatus.JobIteration != run; retried != c.retried {
				t.Errorf("the job has a new run: %v", retried)
			}
		})
	}
}

// dataWithoutHome declares a volume that tasks can use although the fake node never reports its volumes.
const dataWithoutHome = "volumes: {data: {labels: {shoal.home: 'false'}}}"

func TestRenameAndRollBack(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	wantActive := func(want string) {
		t.Helper()
		if s.service(want) == nil {
			t.Fatalf("service %s does not exist", want)
		}
		for service := range s.node.store.View().Services.All() {
			isWanted := service.Spec.Name == "shop_"+want
			if service.Settings().Stopped == isWanted || (len(service.Endpoint.Ports) == 1) != isWanted {
				t.Fatalf("%s should be the only active service, but %s has the labels %v and the ports %v",
					want, service.Spec.Name, service.Spec.Labels, service.Endpoint.Ports)
			}
		}
	}
	names := []string{"db", "postgres"}
	for _, name := range names {
		file := "{" + dataWithoutHome + ", services: {" + name + ": {image: 'db:1', ports: ['0.0.0.0:5432:5432'], volumes: ['data:/data']}}}"
		s.must(s.deploy(file, deploy.Options{}, nil))
		wantActive(name)
	}
	for i, name := range names {
		s.must(s.deployer.Rollback(t.Context(), "shop", uint64(i+1), deploy.Options{Detach: true}))
		wantActive(name)
	}
}

func TestPruneWaitsForCommand(t *testing.T) {
	t.Parallel()
	// A revert would create the pruned service again.
	const web = `web: {image: "app:%d", deploy: {labels: {shoal.before: migrate}, update_config: {failure_action: pause}}}`
	for name, c := range map[string]struct {
		// settings are those of the service that is pruned, and of the service that is added.
		settings string
		stays    bool
	}{
		"nothing in common": {"user: app", true},
		"same port":         {`ports: ["8080:80"]`, false},
		"same volume":       {`volumes: ["data:/data"]`, false},
		"same alias":        {"networks: {default: {aliases: [db]}}", false},
	} {
		for _, detach := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", detach=", detach), func(t *testing.T) {
				s := newShop(t)
				file := func(version int, other string) string {
					return fmt.Sprintf("{"+dataWithoutHome+", services: {"+web+", %s: {image: 'other:1', %s}}}", version, other, c.settings)
				}
				succeed := func() {
					s.edit("web", func(n *api.Service) {
						n.Hold = nil
						n.SetRollouts(nil)
					})
				}
				s.must(s.deploy(file(1, "old"), deploy.Options{}, once(api.EventProgress, succeed)))

				options, warned := deploy.Options{Prune: true, Detach: detach}, false
				fail := once(api.EventProgress, func() { s.rollBack("web", api.ReasonBeforeFailed) })
				err := s.deploy(file(2, "new"), options, func(e events.Event) {
					fail(e)
					warning := events.EntryOf(e)
					warned = warned || warning.Type == api.EventWarning && strings.Contains(warning.Text, "shop_old")
				})
				if detach && err == nil { // The leader continues the deployment.
					fail(events.Entry{Type: api.EventProgress})
					_, err = s.log()
				}
				if stays := s.service("old") != nil; stays != c.stays || warned != c.stays {
					t.Fatalf("the pruned service exists: %v, with a warning: %v, and the error %v", stays, warned, err)
				}
				if !c.stays {
					return
				}
				if _, ok := errors.AsType[*events.RolloutError](err); !ok {
					t.Errorf("the deployment ended with %v", err)
				}
				s.must(s.deploy(file(3, "new"), options, once(api.EventProgress, succeed)))
				s.wantImages("new=other:1 web=app:3")
			})
		}
	}
}

func TestPruneWaitsForJob(t *testing.T) {
	s := newShop(t)
	s.must(s.deploy(`services: {web: {image: "app:1"}, old: {image: "other:1"}}`, deploy.Options{}, nil))
	const file = `
services:
  migrate: {image: "app:2", deploy: {mode: replicated-job}}
  web: {image: "app:2", depends_on: {migrate: {condition: service_completed_successfully}}}
`
	s.must(s.deploy(file, deploy.Options{Prune: true}, once(api.EventProgress, func() {
		s.wantImages("migrate=app:2 old=other:1 web=app:1")
		s.addJobTask(swarm.TaskStateComplete)
	})))
	s.wantImages("migrate=app:2 web=app:2")
}

// An unchanged job runs again if its database is replaced, and can then fail.
func TestRollbackRetriesAnUnchangedJobThatHasFailed(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	s.must(s.deploy(strings.Replace(migratingApp(1), `web: {image: "app:1"`, `web: {image: "app:2"`, 1), wholeStack, nil))
	s.edit("migrate", func(job *api.Service) {
		job.JobStatus = &swarm.JobStatus{JobIteration: swarm.Version{Index: job.JobStatus.JobIteration.Index + 1}}
	})
	s.failJob()

	rollBack := func(endJob func()) error {
		failedRun, ended := s.service("migrate").JobStatus.JobIteration, make(chan error, 1)
		go func() { ended <- s.deployer.Rollback(t.Context(), "shop", 1, deploy.Options{}) }()
		eventually(t, func() bool { return s.service("migrate").JobStatus.JobIteration != failedRun })
		endJob()
		return <-ended
	}
	wantRollout(t, rollBack(s.failJob), api.ReleaseFailed, "shop_migrate")
	s.wantImages("api=app:1 migrate=app:1 web=app:2")
	s.must(rollBack(func() { s.addJobTask(swarm.TaskStateComplete) }))
	s.wantImages("api=app:1 migrate=app:1 web=app:1")
}

func TestRollbackLeavesAFailedJobThatNothingNeeds(t *testing.T) {
	t.Parallel()
	const file = `services: {web: {image: "app:%d"}, migrate: {image: "import:1", deploy: {mode: replicated-job}}}`
	s, options := newShop(t), deploy.Options{Detach: true}
	s.must(s.deploy(fmt.Sprintf(file, 1), options, nil))
	s.must(s.deploy(fmt.Sprintf(file, 2), options, nil))
	s.failJob()
	failedRun := s.service("migrate").JobStatus.JobIteration

	s.must(s.deployer.Rollback(t.Context(), "shop", 1, options))
	s.wantImages("migrate=import:1 web=app:1")
	if s.service("migrate").JobStatus.JobIteration != failedRun {
		t.Error("the job has a new run")
	}
}
