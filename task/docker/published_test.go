package docker

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/events"
)

// TestWatchOfOtherContainers checks events of containers that do not belong to the cluster. Such a container
// may publish a port, but its events concern no task.
func TestWatchOfOtherContainers(t *testing.T) {
	next := make(chan events.Message)
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("API-Version", "1.41")
		if !strings.HasSuffix(r.URL.Path, "/events") {
			return
		}
		_ = http.NewResponseController(w).Flush()
		for m := range next {
			_ = json.NewEncoder(w).Encode(m)
			_ = http.NewResponseController(w).Flush()
		}
	}))
	defer engine.Close()
	e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), FilesDir: t.TempDir()})
	defer func() { _ = e.Close() }()
	up, hints, ended := make(chan bool, 1), make(chan string, 10), make(chan error)
	go func() { ended <- e.Tasks.Watch(t.Context(), func() { up <- true }, func(id string) { hints <- id }) }()
	<-up
	<-e.Ports.Republished
	send := func(action events.Action, labels map[string]string) {
		next <- events.Message{Type: events.ContainerEventType, Action: action, Actor: events.Actor{ID: "c", Attributes: labels}}
	}
	send(events.ActionStart, nil)
	<-e.Ports.Republished
	send(events.ActionDie, map[string]string{labelTaskID: "of another orchestrator"})
	<-e.Ports.Republished
	send(events.ActionDie, map[string]string{labelTaskID: "t1", labelCluster: "c1"})
	if id := <-hints; id != "t1" {
		t.Errorf("a hint to task %q", id)
	}
	close(next)
	<-ended
}
