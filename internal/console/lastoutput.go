package console

import (
	"context"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

const (
	// shownLines is how many log lines of a failed task the service page shows. recentFailure is how long the
	// page keeps showing those lines if the replacement task is running.
	shownLines    = 10
	recentFailure = 5 * time.Minute
)

// lastOutput holds the last log lines that a task wrote before it failed.
type lastOutput struct {
	ID, Name, Text string
	At             time.Time
}

// lastFailure returns the newest failed task that still says something about the service, or nil.
func lastFailure(slots, oneOffs []slot, now time.Time) (last *lastOutput) {
	consider := func(name string, t swarm.Task) {
		if t.Status.State == swarm.TaskStateFailed && (last == nil || t.Status.Timestamp.After(last.At)) {
			last = &lastOutput{ID: t.ID, Name: name, At: t.Status.Timestamp}
		}
	}
	for _, s := range slots {
		consider(s.Name, s.Task)
		for _, t := range s.Past {
			if !s.supersedes(t, now) {
				consider(s.Name, t)
			}
		}
	}
	if i := slices.IndexFunc(oneOffs, slot.IsMigration); i >= 0 {
		migration := oneOffs[i]
		if !slices.ContainsFunc(slots, func(s slot) bool { return s.supersedes(migration.Task, now) }) {
			consider("the migration", migration.Task)
		}
	}
	return last
}

// supersedes reports whether the slot's current task makes a failure irrelevant.
func (s slot) supersedes(failed swarm.Task, now time.Time) bool {
	if s.CreatedAt.After(failed.Status.Timestamp) && !reflect.DeepEqual(s.Spec.ContainerSpec, failed.Spec.ContainerSpec) {
		return true
	}
	switch s.Status.State {
	case swarm.TaskStateRunning, swarm.TaskStateComplete, swarm.TaskStateShutdown:
		return now.Sub(failed.Status.Timestamp) > recentFailure
	}
	return false
}

// lastOutput returns the last log lines of the most recently failed task. It returns nil if no task is
// failing, or if the failed task wrote no logs.
func (v *visit) lastOutput(slots, oneOffs []slot) *lastOutput {
	last := lastFailure(slots, oneOffs, time.Now())
	if last == nil {
		return nil
	}
	// The last lines can arrive after the task's status, so the log of a new failure is read again soon.
	keep := min(max(time.Since(last.At), time.Second), time.Hour)
	last.Text, _ = cachedForVisit(v, "output of "+last.ID, keep, func() (string, error) {
		ctx, cancel := context.WithTimeout(v.Context(), readTime/2)
		defer cancel()
		var lines []string
		err := v.readLog(ctx, taskLog(last.ID), logRange{tail: strconv.Itoa(shownLines)}, func(e logEntry) {
			text, _ := plainText(e.text)
			lines = append(lines, text[:min(len(text), longestLine)])
		})
		return strings.Join(lines, "\n"), err
	})
	if last.Text == "" {
		return nil
	}
	return last
}
