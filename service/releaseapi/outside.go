package releaseapi

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/audit"
	"shoal/internal/control"
	"shoal/service/serviceapi"
)

// This file records what no client reports: changes by hand and by Docker's client, the results of deployments that
// nobody waits for, and deployments whose client was lost.

// catchUp makes the history of a stack end with the stack as it is, unless it differs only in other ways than these.
// It ends a deployment that is still open.
func catchUp(ctx context.Context, c *control.Control, stack string, counts changeKinds) error {
	return edit(c, stack, func(h history) error { return h.catchUp(ctx, c, counts) })
}

func (h history) catchUp(ctx context.Context, c *control.Control, counts changeKinds) error {
	if h.open != nil {
		r := h.open.Release
		r.Result = api.ReleaseUnfinished
		_, err := h.end(ctx, c, r, nil)
		return err
	}
	if !hasServices(h.view, h.stack) {
		return nil
	}
	was, is, err := h.states()
	if err != nil {
		return err
	}
	now, changes := c.Now().UTC(), compare(h.stack, was, is)
	if last := h.last(); last != nil && last.Result == api.ReleaseConverging {
		ended := *last
		if len(takenBack(h.view, h.stack, last.Time)) > 0 {
			ended.Result = api.ReleaseRolledBack
			return h.write(ctx, c, ended.Release, is)
		}
		if kindsOf(changes)&counts == 0 {
			if ended.Result = resultOf(h.view, h.stack, now.Sub(last.Time)); ended.Result == last.Result {
				return nil
			}
			return h.update(ctx, c, ended.Put)
		}
	}
	if kindsOf(changes)&counts == 0 {
		return nil
	}
	return h.write(ctx, c, api.Release{
		ID: api.NewID(), Number: h.next(), Time: now, Who: h.changers(now), Outside: true, Changes: describe(changes), Result: resultOf(h.view, h.stack, 0),
	}, is)
}

// startWithin is how long tasks may take to run until a release that nobody waits for has failed.
const startWithin = 10 * time.Minute

// resultOf returns the result of a release of this age, by the present state of its services.
func resultOf(v *store.View, stack string, age time.Duration) api.ReleaseResult {
	if updating(v, stack) {
		return api.ReleaseConverging
	}
	result := api.ReleaseSucceeded
	for s := range v.Services.By(store.ByStack, stack) {
		if u := s.UpdateStatus; u != nil && control.OneOf(u.State, swarm.UpdateStatePaused, swarm.UpdateStateRollbackPaused) {
			return api.ReleaseFailed
		}
		if lacksTasks(v, s) {
			result = api.ReleaseConverging
		}
	}
	if result == api.ReleaseConverging && age > startWithin {
		return api.ReleaseFailed
	}
	return result
}

// lacksTasks reports whether fewer tasks of a service run or have completed than should.
func lacksTasks(v *store.View, s *api.Service) bool {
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

// updating reports whether the cluster is replacing tasks of a stack.
func updating(v *store.View, stack string) bool {
	for s := range v.Services.By(store.ByStack, stack) {
		if u := s.UpdateStatus; u != nil && control.OneOf(u.State, swarm.UpdateStateUpdating, swarm.UpdateStateRollbackStarted) {
			return true
		}
	}
	return false
}

// Limits of the search for those who changed a stack: the audit log may be large.
const (
	auditedWithin = time.Hour
	auditEntries  = 50
)

// changers returns who has changed the stack since its last release, as far as the audit log says.
func (h history) changers(now time.Time) string {
	since := now.Add(-auditedWithin)
	if last := h.last(); last != nil && last.File.CreatedAt.After(since) {
		since = last.File.CreatedAt
	}
	lines, _, _ := audit.Read(h.view, audit.Query{Stack: h.stack, Since: since, Last: auditEntries}) // with an error, nobody is named
	var names []string
	for _, l := range lines {
		var e api.AuditEntry
		if json.Unmarshal(l.JSON, &e) != nil || e.Means == "" || e.OnBehalf || e.Refused != "" {
			continue
		}
		if name := strings.TrimSpace(e.Means + " " + e.User); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return shorten(strings.Join(names, ", "))
}
