package images

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestSpareCopy checks that a spare copy of an image is only tagged with the service's image name when a task
// needs it.
func TestSpareCopy(t *testing.T) {
	here := newFakeEngine()
	c := newCluster(t, here, newFakeEngine(next))
	f := c.fetcher(0)
	spare := api.ImageCopy{Name: "app:latest", IDs: []string{next.id()}}
	if err := f.Copy(t.Context(), spare); err != nil || here.names[spare.LocalName()] != next.id() || len(here.names) != 1 {
		t.Fatalf("names %v: %v", here.names, err)
	}
	c.servers[1].Close()
	if err := f.Copy(t.Context(), spare); err != nil {
		t.Errorf("the image is downloaded again: %v", err)
	}
	x := Executor{Executor: &registry{engine: here}, Fetcher: f}
	if err := x.Pull(t.Context(), builtOf("app:latest", next), ignore); err != nil || here.names["app:latest"] != next.id() {
		t.Errorf("names %v: %v", here.names, err)
	}
}
