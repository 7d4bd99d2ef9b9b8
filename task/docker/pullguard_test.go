package docker

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPullsAreGuarded(t *testing.T) {
	for name, tt := range map[string]struct {
		limit   *api.OutboundLimit
		isLocal bool
		pulls   int32
		want    string // part of the error; "" for none
	}{
		"no limit":         {nil, false, 1, "private answer"},
		"a private port":   {&api.OutboundLimit{}, false, 0, "--allow host-network"},
		"already here":     {&api.OutboundLimit{}, true, 0, ""},
		"a published port": {&api.OutboundLimit{Ports: []uint16{5000}}, false, 1, "unexpected error; the node's log"},
	} {
		t.Run(name, func(t *testing.T) {
			var pulls atomic.Int32
			e := fakeEngineAt(t, "1.41", func(w http.ResponseWriter, r *http.Request) {
				switch {
				case strings.HasSuffix(r.URL.Path, "/images/create"):
					pulls.Add(1)
					_, _ = io.WriteString(w, `{"error":"error parsing HTTP 400 response body: private answer"}`)
				case tt.isLocal:
					_, _ = io.WriteString(w, `{"Id":"sha256:a"}`)
				default:
					w.WriteHeader(http.StatusNotFound)
				}
			})
			a := &api.Assignment{Revision: &api.Revision{}, PullLimit: tt.limit}
			a.Revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "127.0.0.1:5000/app:1"}
			err := e.Tasks.Pull(t.Context(), a, nil)
			if pulls.Load() != tt.pulls {
				t.Errorf("%d pulls, want %d", pulls.Load(), tt.pulls)
			}
			if tt.want == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			// The node falls back to getting the image from other nodes only after a not-found error that is
			// not an authorization error.
			if !errdefs.IsNotFound(err) || errdefs.IsUnauthorized(err) || !strings.Contains(err.Error(), tt.want) {
				t.Fatalf("got %v, want %q", err, tt.want)
			}
			if tt.limit != nil && strings.Contains(err.Error(), "private answer") {
				t.Errorf("the error quotes the server: %v", err)
			}
		})
	}
}
