package session

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestStartingTasks(t *testing.T) {
	const running, starting = swarm.TaskStateRunning, swarm.TaskStateStarting
	oneOff := taskOn("up", running, starting)
	oneOff.OneOff = &api.OneOff{}
	unhealthy := taskOn("up", running, running)
	unhealthy.Unhealthy = true
	tasks := []api.Task{
		taskOn("up", running, starting), taskOn("up", running, swarm.TaskStatePreparing),
		taskOn("up", running, running), taskOn("down", running, starting), taskOn("up", swarm.TaskStateShutdown, starting),
		taskOn("up", running, swarm.TaskStateFailed), oneOff, unhealthy,
	}
	for label, want := range map[string]string{"true": "task0 true,task1 false,", "": ""} {
		v := storeWithTasks(t, map[string]string{api.ComposeLabel: label}, tasks...).View()
		s, _ := v.Services.Get("web")
		got := ""
		for _, task := range startingTasks(s, v) {
			got += fmt.Sprintf("%s %t,", task.TaskID, task.Started)
		}
		if got != want {
			t.Errorf("with the label %q: got %q, want %q", label, got, want)
		}
	}
}

func TestMembersHaveNamesBeforeTheyAreHealthy(t *testing.T) {
	v := storeWithTasks(t, map[string]string{api.ApartLabel: "db"}, taskOn("up", swarm.TaskStateRunning, swarm.TaskStateStarting)).View()
	s, _ := v.Services.Get("web")
	if got := startingTasks(s, v); len(got) != 1 || got[0].Started {
		t.Errorf("got %+v, want one task that gets no clients of the service", got)
	}
}
