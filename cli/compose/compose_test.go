package compose

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// taskSpec describes a task. Later tasks of a list are newer.
type taskSpec struct {
	slot           int
	desired, state swarm.TaskState
	exitCode       int
}

func replicated(replicas uint64, specs ...taskSpec) *deployed {
	service := swarm.Service{}
	service.Spec.Name = "shop_web"
	service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
	var tasks []swarm.Task
	for i, s := range specs {
		task := swarm.Task{ID: fmt.Sprint("task", i), Slot: s.slot, DesiredState: s.desired}
		task.CreatedAt = time.Unix(int64(i), 0)
		task.Status = swarm.TaskStatus{State: s.state, Timestamp: task.CreatedAt}
		if s.state != swarm.TaskStatePending && s.state != swarm.TaskStateRejected {
			task.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: fmt.Sprint("container", i), PID: 1, ExitCode: s.exitCode}
		}
		tasks = append(tasks, task)
	}
	return newDeployed(service, "web", tasks)
}

const (
	running  = swarm.TaskStateRunning
	shutdown = swarm.TaskStateShutdown
)

func TestTasksBecomeContainers(t *testing.T) {
	for want, s := range map[string]*deployed{
		"web-1 task1 running 0":    replicated(1, taskSpec{1, shutdown, shutdown, 0}, taskSpec{1, running, running, 0}),
		"web-1 task0 running 0":    replicated(1, taskSpec{1, running, running, 0}, taskSpec{1, running, swarm.TaskStateStarting, 0}),
		"web-1 task1 restarting 3": replicated(1, taskSpec{1, shutdown, swarm.TaskStateFailed, 3}, taskSpec{1, swarm.TaskStateReady, swarm.TaskStatePending, 0}),
		"web-1 task0 exited 137":   replicated(1, taskSpec{1, shutdown, shutdown, 137}, taskSpec{2, shutdown, shutdown, 0}),
		"web-1 task0 exited 1":     replicated(1, taskSpec{1, shutdown, swarm.TaskStateRejected, 0}),
		"web-1 task0 running 0, web-2 task2 created 0": replicated(2,
			taskSpec{1, running, running, 0}, taskSpec{2, swarm.TaskStateRemove, shutdown, 0}, taskSpec{5, running, swarm.TaskStatePending, 0}),
	} {
		var got []string
		for _, c := range s.containers {
			got = append(got, fmt.Sprint(c.shortName(), " ", c.ID, " ", c.state, " ", c.exitCode))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func shop() *project {
	p := &project{Project: stack.Project{Stack: "shop", Outline: []compose.ServiceOutline{
		{Key: "db", Enabled: true},
		{Key: "proxy", Enabled: true, After: []compose.Dependency{{Key: "web", Restart: true}}},
		{Key: "tool"},
		{Key: "unborn", Enabled: true},
		{Key: "web", Enabled: true, After: []compose.Dependency{{Key: "db"}}},
	}}}
	for _, key := range []string{"db", "orphan", "proxy", "tool", "web"} {
		s := &deployed{key: key}
		s.Spec.Name = "shop_" + key
		p.services = append(p.services, s)
	}
	return p
}

func TestSelectionAndOrder(t *testing.T) {
	p := shop()
	expect := func(what string, services []*deployed, want string) {
		if got := strings.ReplaceAll(strings.Join(fullNames(services), " "), "shop_", ""); got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
	all, _ := p.selected(nil)
	expect("without names", all, "db proxy web")
	named, err := p.selected([]string{"tool", "orphan", "unborn"})
	expect("with names", named, "orphan tool")
	if _, wrong := p.selected([]string{"porxy"}); err != nil || fmt.Sprint(wrong) != "no such service: porxy; did you mean proxy?" {
		t.Errorf("got the errors %v and %v", err, wrong)
	}
	expect("start order", slices.Concat(p.startOrder(all)...), "db web proxy")
	expect("first stage without the service in between", p.startOrder(p.existing([]string{"db", "proxy"}))[0], "db")
	expect("dependents", p.withRelated(p.existing([]string{"db"}), p.dependsOn), "db web proxy")
	expect("dependencies", p.withRelated(p.existing([]string{"web"}), p.isNeededBy), "web db")
	expect("restart of db", p.withRelated(p.existing([]string{"db"}), p.restartsWith), "db")
	expect("restart of web", p.withRelated(p.existing([]string{"web"}), p.restartsWith), "web proxy")
	p.ByName = true
	all, _ = p.selected(nil)
	expect("only by name", all, "db orphan proxy tool web")
}

func TestRunGetsTheChangesOfTheFiles(t *testing.T) {
	old := swarm.ContainerSpec{Image: "app:1", Env: []string{"A=1", "B=1", "SAME=1"}, Args: []string{"serve"}}
	next := swarm.ContainerSpec{Image: "app:2", Env: []string{"A=2", "C=2", "SAME=1"}, Command: []string{"tini", "--"}, Args: []string{"serve"}}
	got := withChanges(api.RunOptions{Cmd: []string{"migrate"}, Env: []string{"C=flag"}}, old, next)
	want := api.RunOptions{Image: "app:2", Entrypoint: new("tini"), Cmd: []string{"--", "migrate"}, Env: []string{"B", "A=2", "C=flag"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := withChanges(api.RunOptions{Entrypoint: new("sh")}, old, old); got.Image != "" || len(got.Cmd)+len(got.Env) > 0 {
		t.Errorf("an unchanged service with another entrypoint gets %+v", got)
	}
}

func TestOverlappingLogRequestsPrintEachLineOnce(t *testing.T) {
	var out strings.Builder
	printer := newLogPrinter(&command.CLI{Out: &out}, command.Input{})
	printer.learn(replicated(1, taskSpec{4, running, running, 0}))
	var lines []api.LogLine
	for i, text := range []string{"a", "same", "same", "b"} {
		lines = append(lines, api.LogLine{TaskID: "task0", Stream: api.LogStdout, Time: time.Unix(int64((i+1)/2), 0), Text: text})
	}
	for _, count := range []int{2, 4, 3} {
		each := printer.request()
		for _, line := range lines[:count] {
			if err := each(line); err != nil {
				t.Fatal(err)
			}
		}
	}
	if want := "web-1  | a\nweb-1  | same\nweb-1  | same\nweb-1  | b\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestEventsAreReportedOnce(t *testing.T) {
	var log eventLog
	for _, step := range []struct {
		service *deployed
		want    string
	}{
		{replicated(1, taskSpec{1, running, swarm.TaskStatePending, 0}), ""},
		{replicated(1, taskSpec{1, running, running, 0}), "create start"},
		{replicated(1, taskSpec{1, running, running, 0}), ""},
		{replicated(1, taskSpec{1, shutdown, shutdown, 143}), "die143 stop"},
		{replicated(1), "destroy"},
	} {
		var got []string
		for _, e := range log.update([]*deployed{step.service}, time.Unix(9, 0)) {
			got = append(got, e.Action+e.Attributes["exitCode"])
		}
		if strings.Join(got, " ") != step.want {
			t.Errorf("got %q, want %q", got, step.want)
		}
	}
}

// A flag that "shoal up" gains must exist in "shoal compose up", too.
func TestUpHasEveryFlagOfShoalUp(t *testing.T) {
	all := upCommand().Flags.Inherit(Flags())
	for _, name := range stack.UpCommand().Flags.Names() {
		if all.Lookup(name) == nil {
			t.Errorf("compose up has no flag --%s", name)
		}
	}
}
