package docker

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
)

// TestFailedStarts checks the list of standalone containers that failed to start. A container is listed if
// its restart policy requires it to run and it could not start. It is not listed if a user stopped it or if
// it belongs to a task.
func TestFailedStarts(t *testing.T) {
	inspected := map[string]string{
		"failed":  `{"Name":"/failed","State":{"Error":"no address"},"HostConfig":{"RestartPolicy":{"Name":"always"}}}`,
		"stopped": `{"Name":"/stopped","State":{"Error":""},"HostConfig":{"RestartPolicy":{"Name":"always"}}}`,
		"once":    `{"Name":"/once","State":{"Error":"no address"},"HostConfig":{"RestartPolicy":{"Name":"no"}}}`,
		"task":    `{"Name":"/task","State":{"Error":"no address"},"HostConfig":{"RestartPolicy":{"Name":"always"}}}`,
	}
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("API-Version", "1.41")
		w.Header().Set("Content-Type", "application/json")
		switch path := r.URL.Path; {
		case strings.HasSuffix(path, "/_ping"):
		case strings.HasSuffix(path, "/networks"):
			_ = json.NewEncoder(w).Encode([]network.Summary{{ID: "n1"}})
		case strings.HasSuffix(path, "/containers/json"):
			if f := r.URL.Query().Get("filters"); !strings.Contains(f, `"network":{"n1":true}`) || !strings.Contains(f, `"status":{"exited":true}`) {
				t.Errorf("asked for %s", f)
			}
			_ = json.NewEncoder(w).Encode([]container.Summary{{ID: "failed"}, {ID: "stopped"}, {ID: "once"}, {ID: "gone"}, {ID: "task", Labels: map[string]string{labelTaskID: "t1"}}})
		default:
			id := strings.Split(path, "/")[3]
			if inspected[id] == "" {
				http.NotFound(w, r)
				return
			}
			_, _ = fmt.Fprint(w, inspected[id])
		}
	}))
	defer engine.Close()
	e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), FilesDir: t.TempDir(), NetworkDriver: "shoal"})
	defer func() { _ = e.Close() }()
	got, err := e.Networks.FailedStarts(t.Context())
	if want := map[string]string{"failed": "no address"}; err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v, want %v", got, err, want)
	}
}
