//go:build linux

package docker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/image"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/task/builder"
)

// TestOriginOfBase checks that a local image does not count as pulled after a build has used it, but does
// after a push.
func TestOriginOfBase(t *testing.T) {
	bed := testbed.Start(t, 1, testbed.WithoutShoal(), testbed.WithoutImages())
	b := newBench(t, "unix://"+bed.Host(0).EngineSocket())
	watchEvents(t, b.Engine)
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

	registry, err := bed.StartRegistry(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := bed.Host(0).Push(t.Context(), b.image, registry+"/base:1"); err != nil {
		t.Fatal(err)
	}
	awaitFromRegistry(t, b.Engine, registry+"/base:1")
}

// watchEvents follows the engine's events until the test ends.
func watchEvents(t *testing.T, e *Engine) {
	var watching sync.WaitGroup
	watching.Go(func() { _ = e.Tasks.Watch(t.Context(), func() {}, func(string) {}) })
	t.Cleanup(watching.Wait)
}

func awaitFromRegistry(t *testing.T, e *Engine, name string) {
	t.Helper()
	testbed.Eventually(t, time.Minute, func() error {
		found, err := e.Images.Image(t.Context(), name, nil)
		if err == nil && !found.Registry {
			return fmt.Errorf("after the push, %s is %+v", name, found)
		}
		return err
	})
}

func TestBasesKeepTheirOrigin(t *testing.T) {
	var hasBuilt atomic.Bool
	e := fakeEngineAt(t, identityAPI, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/images/json") {
			_ = json.NewEncoder(w).Encode([]image.Summary{{ID: "sha256:local"}, {ID: "sha256:pulled"}})
			return
		}
		if strings.HasSuffix(r.URL.Path, "/events") {
			_ = json.NewEncoder(w).Encode(events.Message{Type: events.ImageEventType, Action: events.ActionPush, Actor: events.Actor{ID: "local"}})
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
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
	watchEvents(t, e)
	awaitFromRegistry(t, e, "local")
}
