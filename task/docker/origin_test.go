//go:build linux

package docker

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/image"

	"shoal/cluster/api"
	"shoal/internal/test/testbed"
	"shoal/task/builder"
)

// TestOriginOfBase checks that a local image does not count as pulled after a build has used it.
func TestOriginOfBase(t *testing.T) {
	b := newBench(t, "unix://"+testbed.StartEngine(t).EngineSocket())
	request := &api.BuildRequest{Tag: "1"}
	request.Stack, request.Service, request.Dockerfile = "shop", "shop_web", "FROM "+b.image+"\nCOPY file /\n"
	job := builder.Job{BuildRequest: request, Files: builder.Texts(map[string]string{"file": "text"}, time.Now())}
	var output strings.Builder
	if _, err := b.Builds.Build(t.Context(), job, &output); err != nil {
		t.Fatal(err, output.String())
	}
	if found, err := b.Images.Image(t.Context(), b.image, nil); err != nil || found.ID == "" || found.Registry {
		t.Errorf("after the build, the base is %+v: %v", found, err)
	}
}

func TestBasesKeepTheirOrigin(t *testing.T) {
	var hasBuilt atomic.Bool
	e := fakeEngineAt(t, identityAPI, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/images/json") {
			_ = json.NewEncoder(w).Encode([]image.Summary{{ID: "sha256:local"}, {ID: "sha256:pulled"}})
			return
		}
		id, isPulled := "sha256:local", strings.Contains(r.URL.Path, "pulled")
		if isPulled {
			id = "sha256:pulled"
		}
		answer := map[string]any{"Id": id, "RepoDigests": []string{"app@" + id}, "Descriptor": map[string]string{"digest": id}}
		if isPulled || hasBuilt.Load() {
			answer["Identity"] = json.RawMessage(`{"Pull":[{"Repository":"app"}]}`)
		}
		_ = json.NewEncoder(w).Encode(answer)
	})
	c, err := e.Conn.engine(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	request := &api.BuildRequest{}
	request.Dockerfile = "FROM pulled\nCOPY --from=local / /\n"
	for build := range 2 {
		if err := e.Images.recordLocalBases(t.Context(), c, request); err != nil {
			t.Fatal(err)
		}
		hasBuilt.Store(true)
		e.Images.received = newReceived(e.Images.received.dir) // as after a restart of the daemon
		for name, want := range map[string]bool{"local": false, "pulled": true} {
			if found, err := e.Images.Image(t.Context(), name, nil); err != nil || found.Registry != want {
				t.Errorf("after build %d, %s is %+v: %v", build+1, name, found, err)
			}
		}
	}
}
