package builder

import (
	"context"
	"io"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/buildcontext"
)

func TestAdditionalContextBecomesAnImage(t *testing.T) {
	r := newRig(t, nil)
	main, shared := api.BuildContextDir(0), api.BuildContextDir(1)
	all := Texts(map[string]string{main + "/code": "", shared + "/file": ""}, time.Now())
	files, err := r.buildContexts(t.Context(), &api.BuildRequest{
		BuildSubject: api.BuildSubject{Stack: "shop"}, BuildOptions: api.BuildOptions{AdditionalContexts: 1},
	}, all, io.Discard)
	r.must(err)
	name := api.BuildContextImage("shop", []api.BuildFile{{Path: "file", Mode: 0o644}})
	if _, has := r.got["file"]; !has || len(r.got) != 1 || r.images[name] == "" {
		t.Errorf("the engine has built %v from %v, want %s", r.images, r.got, name)
	}
	if len(files.list) != 1 || files.list[0].Path != "code" {
		t.Errorf("the main context has %v", files.list)
	}
}

func TestCombinedContextsAreAValidTree(t *testing.T) {
	parts := make([]*buildcontext.Context, api.MaxAdditionalContexts+1)
	for i := range parts {
		parts[i] = &buildcontext.Context{Files: []api.BuildFile{{Path: "dir", Mode: fs.ModeDir}}}
	}
	all, err := buildcontext.Combine(t.Context(), parts)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate(all.Files); err != nil {
		t.Error(err)
	}
}

func TestOnlyMissingBasesAreFetched(t *testing.T) {
	r := newRig(t, nil)
	r.images["here"] = "sha256:a"
	var fetched []string
	r.copyImage = func(_ context.Context, image api.ImageCopy) error {
		fetched = append(fetched, image.Name)
		return nil
	}
	r.must(r.fetchBases(t.Context(), &api.BuildRequest{Bases: []api.ImageCopy{{Name: "here"}, {Name: "elsewhere"}}}, io.Discard))
	if strings.Join(fetched, " ") != "elsewhere" {
		t.Errorf("fetched %q", fetched)
	}
}

func TestBasesAreKeptDuringTheBuild(t *testing.T) {
	r := newRig(t, nil)
	request := &api.BuildRequest{Bases: []api.ImageCopy{{Name: "base"}}}
	var steps []string
	r.keepImage = func(name string) func() {
		steps = append(steps, "keep "+name)
		return func() {
			if r.images[request.Image()] != "" {
				steps = append(steps, "release after the build")
			}
		}
	}
	r.copyImage = func(context.Context, api.ImageCopy) error {
		steps = append(steps, "fetch")
		return nil
	}
	_, err := r.runEngine(t.Context(), request, &Files{}, io.Discard)
	if got := strings.Join(steps, ", "); err != nil || got != "keep base, fetch, release after the build" {
		t.Errorf("steps %q, error %v", got, err)
	}
}
