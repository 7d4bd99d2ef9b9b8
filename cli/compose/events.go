package compose

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	timetypes "github.com/docker/docker/api/types/time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// This file has the commands that wait for changes of containers. The engines of other nodes do not send their events to
// the managers, so the commands compare the tasks.

func eventsCommand() command.Spec {
	return command.Spec{
		Name: "events", Args: "[SERVICE...]", Usage: "Show when containers are created, start, exit and are removed",
		Arity: command.AnyNumber, Run: runEvents,
		Flags: flags.Set{
			flags.Bool("json", "", "Print one JSON object per event"),
			flags.Var("since", "", "time", "Also show earlier events since this time, as far as the tasks record them", parseTime),
			flags.Var("until", "", "time", "Stop at this time", parseTime),
		},
		Examples: []command.Example{example("Follow the events of a service", "events --json web")},
	}
}

func parseTime(text string) (time.Time, error) {
	stamp, err := parse.Timestamp(text, time.Now())
	if err != nil {
		return time.Time{}, errors.New("must be a duration such as 42m, or a time such as 2026-01-02T13:23:37Z")
	}
	seconds, nanoseconds, err := timetypes.ParseTimestamps(stamp, 0)
	return time.Unix(seconds, nanoseconds), err
}

// event has the fields of Compose's JSON.
type event struct {
	Time       time.Time         `json:"time"`
	Type       string            `json:"type"`
	Service    string            `json:"service"`
	ID         string            `json:"id"`
	Action     string            `json:"action"`
	Attributes map[string]string `json:"attributes"`
}

func (e event) String() string {
	var attributes []string
	for _, key := range slices.Sorted(maps.Keys(e.Attributes)) {
		attributes = append(attributes, key+"="+e.Attributes[key])
	}
	return fmt.Sprintf("%s container %s %s (%s)", e.Time.Local().Format("2006-01-02 15:04:05.000000"), e.Action, e.ID, strings.Join(attributes, ", "))
}

func newEvent(c container, action string, at time.Time) event {
	e := event{
		Time: at, Type: "container", Service: c.service, ID: c.id(), Action: action,
		Attributes: map[string]string{"name": c.name, "image": c.spec().Image},
	}
	if action == "die" {
		e.Attributes["exitCode"] = strconv.Itoa(c.exitCode)
	}
	return e
}

// eventsOf returns what has happened to a task that has a container. A task records only the time of its last change.
func eventsOf(c container) (events []event) {
	if c.id() == c.ID {
		return nil
	}
	events = append(events, newEvent(c, "create", c.CreatedAt))
	switch c.state {
	case stateRunning:
		events = append(events, newEvent(c, "start", c.Status.Timestamp))
		if c.health() == "healthy" {
			events = append(events, newEvent(c, "health_status: healthy", c.Status.Timestamp))
		}
	case stateExited:
		events = append(events, newEvent(c, "start", c.CreatedAt), newEvent(c, "die", c.Status.Timestamp))
		if c.Status.State == swarm.TaskStateShutdown {
			events = append(events, newEvent(c, "stop", c.Status.Timestamp))
		}
	}
	return events
}

// eventLog turns the states of tasks into events.
type eventLog struct {
	tasks map[string]container
	// reported has the actions that each task has had.
	reported map[string][]string
}

// update returns the events since the last call, sorted by time.
func (l *eventLog) update(services []*deployed, now time.Time) (events []event) {
	tasks, reported := map[string]container{}, map[string][]string{}
	for _, s := range services {
		for _, c := range slices.Concat(s.tasks, s.oneOffs) {
			tasks[c.ID], reported[c.ID] = c, l.reported[c.ID]
			for _, e := range eventsOf(c) {
				if !slices.Contains(reported[c.ID], e.Action) {
					events, reported[c.ID] = append(events, e), append(reported[c.ID], e.Action)
				}
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(l.tasks)) {
		if _, exists := tasks[id]; !exists && len(l.reported[id]) > 0 {
			events = append(events, newEvent(l.tasks[id], "destroy", now))
		}
	}
	l.tasks, l.reported = tasks, reported
	slices.SortStableFunc(events, func(a, b event) int { return a.Time.Compare(b.Time) })
	return events
}

func runEvents(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, _, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	since, until := flags.Get[time.Time](in.Set, "since"), flags.Get[time.Time](in.Set, "until")
	var log eventLog
	changes := cli.Cluster().Changes()
	for isFirst := true; ; isFirst = false {
		services, _ := p.named(in.Args) // A named service may have been removed.
		for _, e := range log.update(services, time.Now()) {
			switch {
			case isFirst && (since.IsZero() || e.Time.Before(since)), !until.IsZero() && e.Time.After(until):
			case in.Bool("json"):
				err = printJSON(cli, e)
			default:
				err = printLines(cli, []string{e.String()})
			}
			if err != nil {
				return err
			}
		}
		if !until.IsZero() && time.Now().After(until) {
			return nil
		}
		changes.WaitUntil(ctx, until)
		if err := p.refreshDuringWait(ctx, changes); err != nil {
			return err
		}
	}
}

func waitCommand() command.Spec {
	return command.Spec{
		Name: "wait", Args: "SERVICE [SERVICE...]", Usage: "Wait until the containers of services exit, and return the last exit code",
		Arity: command.AtLeastOne, Run: runWait,
		Flags:    flags.Set{flags.Bool("down-project", "", "Remove the project afterwards")},
		Examples: []command.Example{example("Return the exit code of the tests", "wait tests")},
	}
}

func runWait(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, services, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	// "up -d" waits for a while, so a short command has exited before this one starts. Its exit code still counts.
	var pending []container
	for _, s := range services {
		pending = append(pending, s.containers...)
	}
	if len(pending) == 0 {
		return fmt.Errorf("no containers for project %q", p.Stack)
	}
	code := 0
	err = p.waitUntil(ctx, func() bool {
		pending = slices.DeleteFunc(pending, func(c container) bool {
			now, exists := p.task(c.ID)
			if exists && now.state != stateExited {
				return false
			}
			if code = now.exitCode; !exists {
				code = api.ExitNotRun
				cli.Warnf("%s was removed, so its exit code is unknown", c.name)
			} else {
				fmt.Fprintf(cli.Out, "container %q exited with status code %d\n", now.id(), code)
			}
			return true
		})
		return len(pending) == 0
	})
	if err == nil && in.Bool("down-project") {
		defer showProgress(cli, in)()
		err = asComposeError(ctx, stack.Down(ctx, cli, forStack(in, nil), stack.Removal{}))
	}
	if err != nil {
		return err
	}
	return exitWith(code)
}

func (p *project) task(id string) (_ container, exists bool) {
	for _, s := range p.services {
		for _, c := range slices.Concat(s.tasks, s.oneOffs) {
			if c.ID == id {
				return c, true
			}
		}
	}
	return container{}, false
}
