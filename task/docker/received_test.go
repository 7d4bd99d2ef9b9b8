package docker

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/image"
)

// TestNameOfReceivedImage checks that an image received from another node is tagged with its name, unless a
// user of this engine has given that name to a different image. In that case, the node must tell the leader
// that the user's image is not a new build.
func TestNameOfReceivedImage(t *testing.T) {
	names := map[string]string{}
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		w.Header().Set("Content-Type", "application/json")
		_, path, _ := strings.Cut(r.URL.Path, "/images/")
		name := strings.TrimSuffix(path, "/json")
		id := names[name]
		if strings.HasPrefix(name, "sha256:") {
			id = name
		}
		switch {
		case name == "json":
			_ = json.NewEncoder(w).Encode([]image.Summary{{ID: "sha256:a"}, {ID: "sha256:b"}, {ID: "sha256:own"}})
		case path != "" && id == "":
			w.WriteHeader(http.StatusNotFound)
		default:
			_ = json.NewEncoder(w).Encode(image.InspectResponse{ID: id, Metadata: image.Metadata{LastTagTime: time.Unix(9, 0)}})
		}
	}))
	t.Cleanup(engine.Close)
	dir := t.TempDir()
	open := func() *Engine {
		e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), StateDir: dir})
		t.Cleanup(func() { _ = e.Close() })
		return e
	}
	e := open()
	receive := func(id, tag string) {
		t.Helper()
		got, err := e.Images.NameFor(t.Context(), id, "app")
		if err != nil || got != tag {
			t.Errorf("%s gets the name %q, not %q: %v", id, got, tag, err)
		}
		if got != "" {
			names[got] = id
		}
	}
	receive("sha256:a", "app:latest")
	e = open() // simulates a restart of the daemon
	receive("sha256:b", "app:latest")
	if found, err := e.Images.Image(t.Context(), "app:latest", []string{"sha256:b"}); err != nil || found.ID != "sha256:b" || !found.Tagged.IsZero() || found.Kept {
		t.Errorf("%+v, %v", found, err)
	}

	names["app:latest"] = "sha256:own"
	receive("sha256:a", "")
	found, err := e.Images.Image(t.Context(), "app:latest", []string{"sha256:a"})
	if err != nil || found.ID != "sha256:own" || found.Tagged.IsZero() || !found.Kept {
		t.Errorf("%+v, %v", found, err)
	}
	names["app:latest"] = "sha256:built"
	if found, err = e.Images.Image(t.Context(), "app:latest", []string{"sha256:a"}); err != nil || found.Kept {
		t.Errorf("a new build is not noticed: %+v, %v", found, err)
	}
}

func TestReceivedImageKeepsItsEarlierReferences(t *testing.T) {
	const id, digest = "sha256:1", "@sha256:fb4b2c96caf615a6d0bdedded1103961695a41fc722ab0c141376a4d9a4146b1"
	refs := []string{"registry.example.com/app" + digest, "mirror.example.com/app" + digest}
	dir := t.TempDir()
	for _, ref := range append(refs, refs[0], "") {
		if err := newReceived(dir).add(id, receivedImage{Ref: ref}, map[string]bool{id: true}); err != nil {
			t.Fatal(err)
		}
	}
	r := newReceived(dir)
	for _, ref := range refs {
		if got := r.pinned(ref); got != id {
			t.Errorf("%s is the image %q, want %s", ref, got, id)
		}
	}
	if got := r.get(id).refs(); len(got) != len(refs) {
		t.Errorf("the image has the references %q, want %q", got, refs)
	}
}
