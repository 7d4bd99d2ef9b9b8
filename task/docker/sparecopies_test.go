package docker

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/image"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// engineWithNames returns an Engine whose fake engine has images under the given names and supports tagging images.
func engineWithNames(t *testing.T, names map[string]string) *Engine {
	return fakeEngineAt(t, "1.41", func(w http.ResponseWriter, r *http.Request) {
		_, path, _ := strings.Cut(r.URL.Path, "/images/")
		if id, ok := strings.CutSuffix(path, "/tag"); ok {
			names[familiar(r.FormValue("repo")+":"+r.FormValue("tag"))] = id
			return
		}
		ref := strings.TrimSuffix(path, "/json")
		var list []image.Summary
		var found image.InspectResponse
		for name, id := range names {
			list = append(list, image.Summary{ID: id})
			if id == ref || id == names[ref] {
				found.ID, found.RepoTags = id, append(found.RepoTags, name)
			}
		}
		switch {
		case ref == "json":
			_ = json.NewEncoder(w).Encode(list)
		case ref == "sha256:broken":
			w.WriteHeader(http.StatusInternalServerError)
		case found.ID == "":
			w.WriteHeader(http.StatusNotFound)
		default:
			_ = json.NewEncoder(w).Encode(found)
		}
	})
}

func TestNameOfSpareCopy(t *testing.T) {
	const id = "sha256:a"
	spare := api.ImageCopy{Name: "app:latest", IDs: []string{id}}.LocalName()
	for name, tt := range map[string]struct {
		names map[string]string
		want  string
	}{
		"the name is free":       {map[string]string{spare: id}, id},
		"the name is the user's": {map[string]string{spare: id, "app:latest": "sha256:own"}, "sha256:own"},
		"it is no spare copy":    {map[string]string{"mine:latest": id}, ""},
	} {
		err := engineWithNames(t, tt.names).Images.NameSpareCopy(t.Context(), id, "app:latest")
		if got := tt.names["app:latest"]; err != nil || got != tt.want {
			t.Errorf("%s: the name refers to %q, want %q: %v", name, got, tt.want, err)
		}
	}
}

// TestSpareCopyIsNoNewBuild checks that, on a node with a spare copy of a service's image, an older image
// that the user has tagged with the same name is not mistaken for a new build.
func TestSpareCopyIsNoNewBuild(t *testing.T) {
	r := &api.Revision{Images: api.ImageSet{IDs: []string{"sha256:a"}, Built: true}}
	spare := api.ImageCopy{Name: "app:latest", IDs: r.Images.IDs}.LocalName()
	e := engineWithNames(t, map[string]string{spare: "sha256:a", "app:latest": "sha256:own"})
	found, err := e.Images.Image(t.Context(), "app:latest", r.Images.IDs)
	if next, rebuilt := r.NextImages([]api.NodeImage{found}); err != nil || rebuilt || len(found.Held) != 1 {
		t.Errorf("%+v gives %+v: %v", found, next, err)
	}
}

// TestBuildAfterSpareCopyWasUsed checks that a build that takes the image name away from a used spare copy
// counts as a new build, regardless of its timestamp.
func TestBuildAfterSpareCopyWasUsed(t *testing.T) {
	r := &api.Revision{Images: api.ImageSet{IDs: []string{"sha256:a"}, Built: true}}
	names := map[string]string{api.ImageCopy{Name: "app:latest", IDs: r.Images.IDs}.LocalName(): "sha256:a"}
	e := engineWithNames(t, names)
	if err := e.Images.NameSpareCopy(t.Context(), "sha256:a", "app:latest"); err != nil {
		t.Fatal(err)
	}
	names["app:latest"] = "sha256:new"
	found, err := e.Images.Image(t.Context(), "app:latest", r.Images.IDs)
	if next, rebuilt := r.NextImages([]api.NodeImage{found}); err != nil || !rebuilt {
		t.Errorf("%+v gives %+v: %v", found, next, err)
	}
}

func TestHeldImages(t *testing.T) {
	e := engineWithNames(t, map[string]string{"app:latest": "sha256:a"})
	held, err := e.Images.HeldImages(t.Context(), []string{"sha256:a", "sha256:b"})
	if _, ok := held["sha256:a"]; err != nil || !ok || len(held) != 1 {
		t.Errorf("%v, %v", held, err)
	}
	if _, err := e.Images.HeldImages(t.Context(), []string{"sha256:broken"}); err == nil {
		t.Error("an engine's failure looks like a lost image")
	}
}

func TestImagesThatArriveTogetherAreRemembered(t *testing.T) {
	e := engineWithNames(t, map[string]string{})
	for _, name := range []string{"a", "b"} {
		if _, err := e.Images.NameFor(t.Context(), "sha256:"+name, name); err != nil {
			t.Fatal(err)
		}
	}
	if got := e.Images.received.get("sha256:a").Name; got != "a:latest" {
		t.Errorf("the first image came as %q", got)
	}
}
