package stacks

import (
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// migrations records the runs of migrations, as the engines have seen them.
type migrations struct {
	mu   sync.Mutex
	runs []migrationRun
	// createdWith has the failing migration that each service was created with, by the service's ID. Such a service has no
	// old version to keep.
	createdWith map[string]string
}

type migrationRun struct {
	service string
	version
	containerID    string
	created, ended time.Time // ended is zero unless the run has succeeded
	ofCanary       bool      // the run has the variable of the canary
}

// watchMigrations records migrations, and requires that no service gets a version whose migration fails.
func (a *area) watchMigrations(r *play.Run) {
	m := &a.migrations
	m.createdWith = map[string]string{}
	r.Hooks.Change = append(r.Hooks.Change, func(_ *world.Host, _, now api.Object) {
		s, _ := now.(*api.Service)
		if s == nil || imageOf(s) == "" || !s.CreatedAt.Equal(s.UpdatedAt) {
			return
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.createdWith[s.ID] = variable(s.Spec.TaskTemplate.ContainerSpec.Env, migrationVariable)
	})
	r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) {
		c := event.Container
		if versionOf(c).code == 0 {
			return
		}
		if c.App.Kind == engine.Job {
			m.record(event)
			return
		}
		failing := variable(c.Env, migrationVariable)
		if event.Kind != engine.Started || failing == "" || m.wasCreatedWith(c.Labels[serviceIDLabel], failing) {
			return
		}
		// Another area may have changed the migration, so that it succeeds.
		if a.known(c.Labels[api.StackLabel]).changedAt.IsZero() {
			r.Violationf(deploymentChecker, "container %s runs %s, although the migration of that version cannot succeed", c.Name, versionOf(c))
		}
	})
}

func (m *migrations) wasCreatedWith(serviceID, failing string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.createdWith[serviceID] == failing
}

func (m *migrations) record(event engine.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := event.Container
	i := slices.IndexFunc(m.runs, func(run migrationRun) bool { return run.containerID == c.ID })
	switch {
	case event.Kind == engine.Started && i < 0:
		m.runs = append(m.runs, migrationRun{
			service: c.Labels[play.ServiceLabel], version: versionOf(c), containerID: c.ID, created: c.Created,
			ofCanary: slices.Contains(c.Env, canaryVariable),
		})
	case event.Kind == engine.Exited && i >= 0 && c.ExitCode == 0:
		m.runs[i].ended = time.Now()
	}
}

// checkNoMigrationRepeated requires that a rollback to a release that worked has not run a migration that had completed.
func (a *area) checkNoMigrationRepeated(r *play.Run, rollback *operation) {
	if a.status(rollback).overlapped {
		return // The other deployment may have started the migration.
	}
	m := &a.migrations
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, run := range m.runs {
		if run.service != rollback.stack+"_migrate" && run.service != rollback.stack+"_web" || !run.created.After(rollback.began) {
			continue
		}
		if run.ofCanary {
			continue // The release has a canary, whose promotion is an update of its own.
		}
		hadCompleted := func(earlier migrationRun) bool {
			return earlier.service == run.service && earlier.version == run.version && !earlier.ended.IsZero() && earlier.ended.Before(rollback.began)
		}
		if slices.ContainsFunc(m.runs, hadCompleted) {
			r.Violationf(deploymentChecker, "the rollback of %s has run the migration %s of %s again", rollback.stack, run.version, run.service)
		}
	}
}
