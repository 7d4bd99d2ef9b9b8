package docker

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/task"
)

// TestEndWhileEngineStops tests an engine that is shutting down. Such an engine refuses requests, but its
// event stream still reports how its containers exit.
func TestEndWhileEngineStops(t *testing.T) {
	at := time.Date(2026, 1, 1, 12, 0, 0, 5, time.UTC)
	event := func(id string, action events.Action, attributes ...string) events.Message {
		m := events.Message{Type: events.ContainerEventType, Action: action, TimeNano: at.UnixNano()}
		m.Actor.ID, m.Actor.Attributes = id, map[string]string{labelCluster: "c", labelTaskID: "task-" + id}
		for _, a := range attributes {
			k, v, _ := strings.Cut(a, "=")
			m.Actor.Attributes[k] = v
		}
		return m
	}
	stream := []events.Message{
		event("polite", events.ActionKill, "signal=15"), event("polite", events.ActionDie, "exitCode=0"),
		event("greedy", events.ActionOOM), event("greedy", events.ActionDie, "exitCode=137"),
		event("restarted", events.ActionDie, "exitCode=1"), event("restarted", events.ActionStart),
		event("last", events.ActionDie, "exitCode=3"),
	}
	e := fakeEngineAt(t, "1.50", func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/events") {
			panic(http.ErrAbortHandler) // closes the connection, like an engine that has stopped listening
		}
		for _, m := range stream {
			_ = json.NewEncoder(w).Encode(m)
		}
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	ctx, stop := t.Context(), make(chan struct{})
	go func() {
		defer close(stop)
		_ = e.Tasks.Watch(ctx, func() {}, func(id string) {
			if id == "task-last" {
				stop <- struct{}{}
			}
		})
	}()
	<-stop
	for id, want := range map[string]*task.Container{
		"polite":    {ID: "polite", TaskID: "task-polite", Phase: task.Exited, Signalled: true, FinishedAt: at},
		"greedy":    {ID: "greedy", TaskID: "task-greedy", Phase: task.Exited, ExitCode: 137, OOMKilled: true, FinishedAt: at},
		"restarted": nil,
		"unknown":   nil,
	} {
		got, err := e.Tasks.Inspect(t.Context(), id)
		if diff := cmp.Diff(want, got, cmp.Comparer(time.Time.Equal)); diff != "" || (err == nil) != (want != nil) {
			t.Errorf("%s: %v\n%s", id, err, diff)
		}
	}
}
