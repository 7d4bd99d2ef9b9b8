package docker

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task"
)

// present is a fake executor that already has the container's main image.
type present struct{ task.Executor }

func (present) Pull(context.Context, *api.Assignment, func(string)) error { return nil }

// TestMountedImagesArePulled checks that images used as mounts are pulled, because engines do not pull them.
// Each registry must get its own credentials, the next credentials must be tried if the registry rejects
// some, and an image that is already present must not be pulled again.
func TestMountedImagesArePulled(t *testing.T) {
	var mu sync.Mutex
	var pulled []string
	has := map[string]bool{"here.example/c:1": true}
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		w.Header().Set("Api-Version", "1.48")
		w.Header().Set("Content-Type", "application/json")
		_, path, _ := strings.Cut(r.URL.Path, "/images/")
		switch name := strings.TrimSuffix(path, "/json"); {
		case path == "create":
			q, auth := r.URL.Query(), r.Header.Get("X-Registry-Auth")
			ref := q.Get("fromImage") + ":" + q.Get("tag")
			pulled = append(pulled, ref+" "+auth)
			if auth == "old" || strings.HasPrefix(ref, "gone") {
				_, _ = w.Write([]byte(`{"error":"unauthorized"}`))
				return
			}
			has[ref] = true
		case path != "" && !has[name]:
			w.WriteHeader(http.StatusNotFound)
		default:
			_, _ = w.Write([]byte(`{"Id":"sha256:1"}`))
		}
	}))
	t.Cleanup(engine.Close)
	e := New(Config{Host: "tcp://" + engine.Listener.Addr().String()})
	t.Cleanup(func() { _ = e.Close() })
	x := e.Images.WithMountedImages(present{})
	pull := func(images ...string) error {
		a := &api.Assignment{
			Revision: &api.Revision{Meta: api.Meta{ID: api.NewID()}}, ClusterAuth: secret.New("container"),
			MountAuths: map[string][]secret.Value{"private.example": {secret.New("old"), secret.New("new")}},
		}
		c := &swarm.ContainerSpec{Image: "web", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data"}}}
		for _, image := range images {
			c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeImage, Source: image})
		}
		a.Revision.Spec.TaskTemplate.ContainerSpec = c
		return x.Pull(t.Context(), a, nil)
	}
	for range 2 { // in the second iteration, all images are already present
		if err := pull("private.example/a:1", "public.example/b:1", "here.example/c:1", "private.example/a:1"); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"private.example/a:1 old", "private.example/a:1 new", "public.example/b:1 "}; !slices.Equal(pulled, want) {
		t.Errorf("pulled %q, want %q", pulled, want)
	}
	if err := pull("gone.example/d:1"); !errdefs.IsNotFound(err) || !strings.Contains(err.Error(), "No such image: gone.example/d:1 (") {
		t.Errorf("a missing image: %v", err)
	}
}
