package httpapi

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/task/logstream"
)

func (w *world) taskOf(service string) *api.Task {
	v := w.node.store.View()
	s, _ := v.Services.One(store.ByName, service)
	return slices.Collect(v.Tasks.By(store.ByService, s.ID))[0]
}

// storeLines gives the node a store with the line "stored NAME" for each task, and a removed service.
func (w *world) storeLines(tasks ...api.LoggedTask) {
	w.logs.stored = func(q api.LogQuery) (io.ReadCloser, error) {
		var answer bytes.Buffer
		out := bufio.NewWriter(&answer)
		err := json.NewEncoder(out).Encode(api.LogIndex{Tasks: tasks, Services: []api.LoggedService{{ID: "gone", Name: "removed", Stack: "shop"}}})
		for i, t := range tasks {
			if slices.Contains(q.Services, t.ServiceID) || slices.Contains(q.Tasks, t.ID) {
				line := logstream.Record{Task: i, Stream: logstream.Stdout, Time: t.Last.UnixNano(), Text: []byte("stored " + t.Name + "\n")}
				err = errors.Join(err, logstream.WriteRecord(out, logstream.Record{Stream: logstream.Alive}), logstream.WriteRecord(out, line))
			}
		}
		return io.NopCloser(&answer), errors.Join(err, out.Flush())
	}
}

// expectLog compares the texts of a log, or the error message.
func (w *world) expectLog(token, query string, want ...string) {
	w.t.Helper()
	_, body := w.call(token, "GET", "/shoal/logs?"+query, "")
	var got []string
	for raw := range strings.Lines(body) {
		var line struct{ Text, Message string }
		if err := json.Unmarshal([]byte(raw), &line); err != nil {
			w.t.Fatal(err)
		}
		got = append(got, line.Text+line.Message)
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

func TestStoredLogsAndRoles(t *testing.T) {
	w := newWorld(t)
	w.logs.open = byTask(nil).open
	w.storeLines(
		api.LoggedTask{ID: "oldshoptask", ServiceID: w.taskOf("shop").ServiceID, Name: "shop.7"},
		api.LoggedTask{ID: "oldblogtask", ServiceID: w.taskOf("blog").ServiceID, Name: "blog.7"},
		api.LoggedTask{ID: "oldgonetask", ServiceID: "gone", Name: "removed.1"},
	)
	w.expectLog("", "", "stored shop.7", "stored blog.7")
	w.expectLog("", "tail=1", "stored blog.7")
	w.expectLog("", "name=shop", "stored shop.7", "stored removed.1")
	w.expectLog("", "name=oldblog&name=shop.7", "stored shop.7", "stored blog.7")
	w.expectLog("", "name=blog.7&name=shop.7&tail=1&separate=1", "stored blog.7", "stored shop.7")
	w.expectLog("", "name=shop&follow=1&separate=1", "follow cannot be combined with separate")
	w.expectLog("", "name=blgo", `no such stack, service or task: "blgo"; did you mean blog?`)
	w.expectLog("", "follow=1&until=1m", "--follow cannot be combined with --until")

	token := w.token(api.TokenRequest{Name: "a", Role: access.View, Stacks: []string{"shop"}})
	w.expectLog(token, "", "stored shop.7")
	w.expectLog(token, "name=shop", "stored shop.7")
	for _, name := range []string{"blog", "blgo", "blog.7", "oldblogtask", "removed", "oldgonetask", w.taskOf("blog").ID} {
		w.expectLog(token, "name="+name, `no such stack, service or task: "`+name+`"`)
		w.expectLog(token, "separate=1&name=shop&name="+name, `no such stack, service or task: "`+name+`"`)
	}

	// Docker's client inspects the task of each line.
	w.call("", "GET", "/services/blog/logs?stdout=1&details=1", "")
	for _, path := range []string{"/tasks/oldblogtask", "/tasks/oldblogtask/logs?stdout=1"} {
		for caller, want := range map[string]int{"": 200, token: 404} {
			if status, body := w.call(caller, "GET", path, ""); status != want {
				t.Errorf("%s: %d %s, want %d", path, status, body, want)
			}
		}
	}
}

func TestLogsThatTheStoreDoesNotHave(t *testing.T) {
	w := newWorld(t)
	task := api.Clone(w.taskOf("blog"))
	w.logs.open = byTask(map[string][]logEntry{task.ID: {{1, at(1), "one"}, {2, at(2), "two"}}}).open
	w.expectLog("", "name=blog", "one", "two")

	first, _ := time.Parse(time.RFC3339, at(1))
	w.storeLines(api.LoggedTask{ID: task.ID, ServiceID: task.ServiceID, Name: "one", Last: first, Behind: true})
	w.expectLog("", "name=blog", "stored one", "two")

	task.Reason = &api.Reason{LastLines: []api.LogLine{{Time: first, Text: "starting"}, {Time: first, Text: "panic"}}}
	if err := w.node.store.Update(context.Background(), func(tx *store.Tx) error { return tx.Put(task) }); err != nil {
		t.Fatal(err)
	}
	w.logs.stored = func(api.LogQuery) (io.ReadCloser, error) { return nil, errNoAnswer }
	w.expectLog("", "name=blog&grep=pan", "log on node n1 is incomplete: the node does not answer", "panic")
	if _, body := w.call("", "GET", "/tasks?reasons=1", ""); strings.Contains(body, "panic") {
		t.Errorf("the list of tasks has log lines: %s", body)
	}
}

func TestLogsOfSlotByHostname(t *testing.T) {
	w := newWorld(t)
	w.logs.open = byTask(nil).open
	task := w.taskOf("blog")
	slot := "blog." + task.NodeID
	w.storeLines(
		api.LoggedTask{ID: "here", ServiceID: task.ServiceID, Name: slot},
		api.LoggedTask{ID: "elsewhere", ServiceID: task.ServiceID, Name: "blog.othernode"},
	)
	w.expectLog("", "name=blog.n1", "stored "+slot)
}
