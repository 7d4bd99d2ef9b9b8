package releaseapi

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// This file records the releases that no deployment ends: manual changes, changes made with the Docker CLI, and what a
// superseded deployment has left.

// catchUp records the current state of a stack as a new release if the stack differs from its last release by
// one of the kinds of change in counts. It also ends a release that is still open.
func (h history) catchUp(ctx context.Context, c *control.Control, counts changeKinds) error {
	if h.open != nil {
		return h.end(ctx, c, api.ReleaseEnding{Result: api.ReleaseUnfinished}, 0, func(*store.Tx, Recorded) error { return nil })
	}
	if !hasServices(h.view, h.stack) {
		return nil
	}
	was, is, err := h.states()
	if err != nil {
		return err
	}
	now, changes := c.Now().UTC(), h.withoutDown(compare(h.stack, was, is), is)
	last := h.last()
	isConverging := last != nil && last.Result == api.ReleaseConverging
	// An update can also fail after its deployment has succeeded. A rollback must not return to that version.
	if isConverging && len(rolledBackChanges(h.view, h.stack, last.Release, was)) > 0 ||
		last != nil && last.Worked() && undoneByCluster(h.view, h.stack, was, last.Release) {
		ended := last.Release
		ended.Result, ended.Confirmed = api.ReleaseRolledBack, false
		ended.SameAs = h.sameAs(ended, is)
		return h.write(ctx, c, ended, is, func(*store.Tx) error { return nil })
	}
	if kindsOf(changes)&counts != 0 {
		r := api.Release{
			ID: api.NewID(), Number: h.next(), Type: api.ReleaseOfOutside, Time: now, Who: h.changedBy(now), Outside: true,
			Changes: describe(changes), Result: resultOf(h.view, h.stack, 0),
		}
		if kindsOf(changes) == scaled {
			r.Type = api.ReleaseOfScaling
		}
		return h.write(ctx, c, r, is, func(tx *store.Tx) error { return h.noteAttempt(tx, r, 0, false) })
	}
	if !isConverging {
		return nil
	}
	ended := *last
	ended.Result = resultOf(h.view, h.stack, now.Sub(last.Time))
	if ended.Result == last.Result {
		return nil
	}
	return h.update(ctx, c, func(tx *store.Tx) error { return releases.Put(tx, new(ended)) })
}

// undoneByCluster reports whether the cluster has automatically rolled back a service from the spec that it has in a release.
func undoneByCluster(v *store.View, stack string, release *releases.State, since api.Release) bool {
	for s := range v.Services.By(store.ByStack, stack) {
		released := release.Service(s.Spec.Name)
		if released == nil || s.Previous == nil || !rolledBack(s, since, release) {
			continue
		}
		r := stateReader{view: v, stack: stack, seen: map[string]bool{}}
		is, tried := r.service(s, s.Spec, s.Revision), r.service(s, *s.Previous, s.PreviousRevision)
		fromTried, _ := compareService(released, &tried)
		fromCurrent, _ := compareService(released, &is)
		if fromTried&(changed|followed) == 0 && fromCurrent&changed != 0 {
			return true
		}
	}
	return false
}

// startWithin is how long tasks may take to start before a release is marked as failed. It applies to
// releases that no client waits for.
const startWithin = 10 * time.Minute

// resultOf derives the result of a release from the release's age and the current state of the stack's services.
func resultOf(v *store.View, stack string, age time.Duration) api.ReleaseResult {
	if updating(v, stack) {
		return api.ReleaseConverging
	}
	result := api.ReleaseSucceeded
	for s := range v.Services.By(store.ByStack, stack) {
		if s.Rollout().Paused() {
			return api.ReleaseFailed
		}
		if hasMissingTasks(v, s) {
			result = api.ReleaseConverging
		}
	}
	if result == api.ReleaseConverging && age > startWithin {
		return api.ReleaseFailed
	}
	return result
}

// hasMissingTasks reports whether a service has fewer running or completed tasks than desired.
func hasMissingTasks(v *store.View, s *api.Service) bool {
	if s.Schedule != nil {
		return false
	}
	status := serviceapi.Status(v, s)
	if p := s.Spec.TaskTemplate.RestartPolicy; !api.Job(s.Spec.Mode) && p != nil && p.Condition != swarm.RestartPolicyConditionAny {
		for t := range v.Tasks.By(store.ByService, s.ID) {
			if t.Revision == s.Revision && t.Status.State == swarm.TaskStateComplete {
				status.CompletedTasks++
			}
		}
	}
	if api.Job(s.Spec.Mode) {
		return status.RunningTasks > 0 || status.CompletedTasks < status.DesiredTasks
	}
	return status.RunningTasks+status.CompletedTasks < status.DesiredTasks
}

// updating reports whether any service of a stack is in a rolling update or a rollback.
func updating(v *store.View, stack string) bool {
	for s := range v.Services.By(store.ByStack, stack) {
		if s.Rollout().InProgress() {
			return true
		}
	}
	return false
}

// These constants limit the search of the audit log for the users who changed a stack, because the audit log
// may be large.
const (
	auditedWithin = time.Hour
	auditEntries  = 50
)

// changedBy returns the users who changed the stack since its last release, according to the audit log.
func (h history) changedBy(now time.Time) string {
	since := now.Add(-auditedWithin)
	if last := h.last(); last != nil && last.SavedAt().After(since) {
		since = last.SavedAt()
	}
	// if the audit log cannot be read, no user is named
	lines, _, _ := audit.Read(h.view, audit.Query{Stack: h.stack, Since: since, Last: auditEntries})
	var names []string
	for _, l := range lines {
		var e api.AuditEntry
		if json.Unmarshal(l.JSON, &e) != nil || e.Means == "" || e.OnBehalf || e.Refused != "" {
			continue
		}
		if name := api.DescribeCaller(e.Means, e.User, e.Person); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return shorten(strings.Join(names, ", "))
}
