package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// timeline records the steps from the failure of a host until its tasks run on other hosts, in milliseconds
// since the failure.
type timeline struct {
	steps []string
	at    map[string][]float64
}

func (t *timeline) add(step string, after float64) {
	if t.at == nil {
		t.at = map[string][]float64{}
	}
	if t.at[step] == nil {
		t.steps = append(t.steps, step)
	}
	t.at[step] = append(t.at[step], after)
}

// print prints the steps in the order of their medians.
func (t *timeline) print() {
	slices.SortStableFunc(t.steps, func(a, b string) int { return cmp.Compare(median(t.at[a]), median(t.at[b])) })
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ms since the loss\tmedian\tmin-max\ttrials")
	for _, s := range t.steps {
		xs := t.at[s]
		fmt.Fprintf(w, "%s\t%s\t%s-%s\t%d\n", s, digits(median(xs)), digits(slices.Min(xs)), digits(slices.Max(xs)), len(xs))
	}
	_ = w.Flush()
}

// loggedStep is a failover step that the daemons log together with the ID of the failed node.
type loggedStep struct {
	step, message string
	leader        bool // use only the leader's log, instead of the log of whichever manager logs the step first
}

// loggedSteps returns the failover steps to search for in the daemons' logs. Some of the messages are logged
// at debug level.
func loggedSteps() []loggedStep {
	return []loggedStep{
		{"a ping got no answer", "Failed UDP ping", false},
		{"the leader probes the host", "probing node", true},
		{"the leader's gossip finds it unreachable", "node is gone", true},
		{"the leader declares the node DOWN", "node is down", true},
	}
}

// trace adds the steps of one host failure to the timeline. It reads the daemons' logs and the engines'
// events afterwards, so that measuring does not slow them down.
func (m *many) trace(ctx context.Context, t *timeline, leader *testbed.Host, lostID string, at time.Time) (r replaced, err error) {
	for _, l := range loggedSteps() {
		hosts := m.hosts[:3]
		if l.leader {
			hosts = []*testbed.Host{leader}
		}
		var first time.Time
		for _, h := range hosts {
			when, err := firstLogged(h, at, l.message, lostID)
			if err != nil {
				return r, err
			}
			if !when.IsZero() && (first.IsZero() || when.Before(first)) {
				first = when
			}
		}
		if !first.IsZero() {
			t.add(l.step, milliseconds(first.Sub(at)))
		}
	}
	tasks, err := m.apis[leader].TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("desired-state", "running"))})
	if err != nil {
		return r, err
	}
	var planned, reported time.Time
	for _, task := range tasks {
		if task.CreatedAt.After(at) {
			planned, reported = later(planned, task.CreatedAt), later(reported, task.UpdatedAt)
		}
	}
	last := map[events.Action]time.Time{}
	for _, h := range m.hosts[:3] {
		past, err := startEvents(ctx, m.engines[h], at)
		if err != nil {
			return r, err
		}
		for _, e := range past {
			last[e.Action] = later(last[e.Action], time.Unix(0, e.TimeNano))
			if e.Action == events.ActionStart {
				r.engines = append(r.engines, m.engines[h])
			}
		}
	}
	t.add("its tasks have replacements", milliseconds(planned.Sub(at)))
	t.add("their containers are created", milliseconds(last[events.ActionCreate].Sub(at)))
	t.add("their containers are started", milliseconds(last[events.ActionStart].Sub(at)))
	t.add("the leader records that they serve", milliseconds(reported.Sub(at)))
	r.took = milliseconds(last[events.ActionStart].Sub(planned))
	return r, nil
}

// replaced describes how the replacements for the tasks of a failed host were started.
type replaced struct {
	engines []*client.Client // the engine of each replacement container
	took    float64          // milliseconds from scheduling the replacements until the last container was started
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// firstLogged returns the time at which a host's daemon first logged the given message containing word, at or
// after since. It returns the zero time if there is no such log entry.
func firstLogged(h *testbed.Host, since time.Time, message, word string) (time.Time, error) {
	f, err := os.Open(filepath.Join(h.LogDir(), "shoal.log"))
	if err != nil {
		return time.Time{}, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		line := lines.Text()
		if !strings.Contains(line, message) || !strings.Contains(line, word) {
			continue
		}
		stamp, _, _ := strings.Cut(line, "\t")
		if when, err := time.Parse("2006-01-02T15:04:05.000Z0700", stamp); err == nil && !when.Before(since.Truncate(time.Millisecond)) {
			return when, nil
		}
	}
	return time.Time{}, lines.Err()
}

// startEvents returns an engine's container create and start events since the given time.
func startEvents(ctx context.Context, engine *client.Client, since time.Time) (all []events.Message, err error) {
	stamp := func(t time.Time) string { return fmt.Sprintf("%d.%09d", t.Unix(), t.Nanosecond()) }
	past, failed := engine.Events(ctx, events.ListOptions{
		Since: stamp(since), Until: stamp(time.Now()),
		Filters: filters.NewArgs(filters.Arg("type", "container"), filters.Arg("event", "create"), filters.Arg("event", "start")),
	})
	for {
		select {
		case e := <-past:
			all = append(all, e)
		case err := <-failed:
			if errors.Is(err, io.EOF) {
				return all, nil
			}
			return nil, err
		}
	}
}
