package buildapi_test

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
)

func (b *engineBuild) Close() error { return nil }

func TestBuildFromAnotherBuild(t *testing.T) {
	const base = "shoal.internal/shop/base:aaaaaaaaaaaa"
	w, e := clusterWithEngines(t)
	e.images = []engineImage{
		{node: "manager", name: base, id: "own", platform: "linux/amd64"},
		{node: "manager", name: "shoal.internal/blog/web:aaaaaaaaaaaa", id: "foreign", platform: "linux/amd64"},
	}
	from := func(name string, constraints ...string) api.BuildRequest {
		r := request("shop", constraints...)
		r.NewTag, r.Bases = true, []api.ImageCopy{{Name: name, IDs: []string{"foreign"}}}
		return r
	}
	for want, r := range map[string]api.BuildRequest{"manager": from(base), "a": from(base, "node.hostname==a")} {
		node, stream, err := buildapi.Start(t.Context(), w.Control, r)
		if err != nil || node != want || e.permitted != want+"[{"+base+" [own]}]" {
			t.Fatalf("%q builds and the permission is %q, want node %s: %v", node, e.permitted, want, err)
		}
		if err := stream.Close(); err != nil || e.permitted != "" {
			t.Errorf("after the build, the permission is %q: %v", e.permitted, err)
		}
	}
	if _, _, err := buildapi.Start(t.Context(), w.Control, from("shoal.internal/blog/web:aaaaaaaaaaaa")); !errdefs.IsInvalidArgument(err) {
		t.Errorf("the image of another stack: %v", err)
	}
	if _, _, err := buildapi.Start(t.Context(), w.Control, from("shoal.internal/shop/base:bbbbbbbbbbbb")); !errdefs.IsUnavailable(err) {
		t.Errorf("an image that no node has: %v", err)
	}
}
