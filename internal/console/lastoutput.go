package console

import (
	"context"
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

// lastOutput returns the last log lines of the most recently failed task. It returns nil if no task is
// failing, or if the failed task wrote no logs.
func (v *visit) lastOutput(slots []slot) *lastOutput {
	var last *lastOutput
	for _, s := range slots {
		for _, t := range append([]swarm.Task{s.Task}, s.Past...) {
			if t.Status.State != swarm.TaskStateFailed || s.Status.State == swarm.TaskStateRunning && time.Since(t.Status.Timestamp) > recentFailure {
				continue
			}
			if last == nil || t.Status.Timestamp.After(last.At) {
				last = &lastOutput{ID: t.ID, Name: s.Name, At: t.Status.Timestamp}
			}
		}
	}
	if last == nil {
		return nil
	}
	// The log of a failed task no longer changes, so it can be cached for a long time.
	last.Text, _ = cachedForVisit(v, "output of "+last.ID, time.Hour, func() (string, error) {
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
