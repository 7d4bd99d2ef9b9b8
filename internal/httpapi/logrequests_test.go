package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const testRequestID = "0123456789abcdef"

// logRequests gives routes to two services, and has the node log one request for each service that it is asked about. It
// returns the node's last query.
func (w *world) logRequests() *api.RequestQuery {
	tasks := map[string]string{}
	err := w.node.store.Update(w.t.Context(), func(tx *store.Tx) error {
		for _, name := range []string{"shop", "blog"} {
			s, _ := tx.Services.One(store.ByName, name)
			s, tasks[s.ID] = api.Clone(s), w.taskOf(name).ID
			s.Spec.Labels = maps.Clone(s.Spec.Labels)
			s.Spec.Labels[api.HTTPLabel] = name + ".test"
			if err := tx.Put(s); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	last := new(api.RequestQuery)
	w.logs.open = byTask(nil).open
	w.logs.access = func(_ context.Context, _ string, o api.AccessOptions) (io.ReadCloser, error) {
		*last = *o.Query
		var lines []logEntry
		for _, id := range slices.AppendSeq(slices.Clone(o.Query.Services), maps.Values(o.Query.Tasks)) {
			host := "removed"
			if s, ok := w.node.store.View().Services.Get(id); ok {
				host = s.Spec.Name
			}
			const entry = `{"id":%q,"method":"GET","host":%q,"path":"/","status":200,"seconds":1.5,"task":%q,"service":%q}`
			lines = append(lines, logEntry{1, at(2), fmt.Sprintf(entry, testRequestID, host, tasks[id], id)})
		}
		return io.NopCloser(bytes.NewReader(frames(api.LogOptions{Timestamps: true}, lines...))), nil
	}
	return last
}

func requestTo(host string) string { return "200    1.5s GET " + host + "/ id=" + testRequestID }

func TestRequestsAndRoles(t *testing.T) {
	w := newWorld(t)
	w.logRequests()
	w.storeLines()
	w.expectLog("", "access=1&name=blog", requestTo("blog"))
	w.expectLog("", "access=1&name=removed", requestTo("removed"))

	token := w.token(api.TokenRequest{Name: "a", Role: access.View, Stacks: []string{"shop"}})
	for _, query := range []string{"access=1", "access=1&name=shop", "grep=" + testRequestID} {
		w.expectLog(token, query, requestTo("shop"))
	}
	for _, name := range []string{"blog", "removed", w.taskOf("blog").ID} {
		w.expectLog(token, "access=1&name="+name, `no such stack, service or task: "`+name+`"`)
	}
	relayed := fmt.Sprintf(`{"Access":{"Query":{"Services":[%q]}}}`, w.taskOf("blog").ServiceID)
	for caller, want := range map[string]int{"": 200, token: 403} {
		if status, body := w.call(caller, "POST", "/shoal/nodes/n1/logs", relayed); status != want || strings.Contains(body, testRequestID) != (want == 200) {
			t.Errorf("the relay answered %d %s, want %d", status, body, want)
		}
	}
}

func TestSearchForRequestID(t *testing.T) {
	w := newWorld(t)
	asked, task := w.logRequests(), w.taskOf("blog")
	first, _ := time.Parse(time.RFC3339, at(1))
	w.storeLines(api.LoggedTask{ID: task.ID, ServiceID: task.ServiceID, Name: "line", Last: first})
	w.expectLog("", "name=blog&grep=line", "stored line")
	w.expectLog("", "name=blog&grep=(?i)"+testRequestID, "stored line", requestTo("blog"))
	if asked.ID != testRequestID {
		t.Errorf("the node was asked for %+v", asked)
	}

	_, body := w.call("", "GET", "/shoal/logs?access=1&status=2xx&path=/a&minDuration=1s&name="+task.ID, "")
	var line api.LogEntry
	if err := json.Unmarshal([]byte(body), &line); err != nil {
		t.Fatal(err)
	}
	if line.Stream != api.LogAccess || line.Task != api.SlotName("blog", task) || line.TaskID != task.ID || line.Request.Proxy != "n1" {
		t.Errorf("the line is %s", body)
	}
	if len(asked.Services) > 0 || asked.Tasks[task.ID] == "" || len(asked.Statuses) != 1 || asked.Path != "/a" || asked.MinDuration != time.Second {
		t.Errorf("the node was asked for %+v", asked)
	}
}

func TestInvalidRequestFilters(t *testing.T) {
	w := newWorld(t)
	w.storeLines()
	for query, want := range map[string]string{
		"access=1&status=bad":       `--status \"bad\"`,
		"access=1&path=api":         `--path \"api\"`,
		"access=1&minDuration=-1s":  `--min-duration \"-1s\"`,
		"access=1&slowest=1001":     `slowest \"1001\"`,
		"access=1&slowest=5&tail=1": "cannot be combined",
		"status=500":                "need the parameter access",
		"access=1&name=blog":        "no HTTP routes",
	} {
		if status, body := w.call("", "GET", "/shoal/logs?"+query, ""); status != 400 || !strings.Contains(body, want) {
			t.Errorf("%s: %d %s, want %s", query, status, body, want)
		}
	}
}
