package docker

import (
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/task/builder"
)

// testBuildCache checks that a real engine removes exactly the cache records that it is given, and keeps the image.
func testBuildCache(t *testing.T, b *bench) {
	ctx := t.Context()
	build := func(stack string) string {
		files := builder.Texts(map[string]string{"file": stack}, time.Now())
		files.Key = stack
		request := &api.BuildRequest{
			BuildSubject: api.BuildSubject{Stack: stack, Service: stack + "_web"},
			BuildOptions: api.BuildOptions{Dockerfile: "FROM scratch\nCOPY file /a\nCOPY file /b\n"},
			Tag:          "0123456789ab",
		}
		id, err := b.Builds.Build(ctx, builder.Job{BuildRequest: request, Files: files}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	image := build("gone")
	between := time.Now()
	build("kept")
	list := func() (gone, kept []string) {
		records, err := b.Builds.BuildCache(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			if r.Created.Before(between) {
				gone = append(gone, r.ID)
			} else {
				kept = append(kept, r.ID)
			}
		}
		slices.Sort(kept)
		return gone, kept
	}
	gone, kept := list()
	if len(gone) < 2 || len(kept) < 2 {
		t.Fatalf("the builds have left the records %v and %v", gone, kept)
	}
	testbed.Eventually(t, time.Minute, func() error { // The engine releases records in the background.
		if err := b.Builds.PruneBuildCache(ctx, gone); err != nil {
			return err
		}
		var left []string
		if gone, left = list(); len(gone) > 0 || len(left) != len(kept) {
			return fmt.Errorf("the engine has %v and %v, want only %v", gone, left, kept)
		}
		return nil
	})
	if _, err := b.Conn.client.ImageInspect(ctx, image); err != nil {
		t.Error(err)
	}
}
