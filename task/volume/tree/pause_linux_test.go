package tree

import (
	"context"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/fsevents"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

func TestPauseWaitsForTheBacklog(t *testing.T) {
	dir := treetest.Ext4(t)
	testenv.Need(t, testenv.Variant("a kernel with fanotify", CheckTracking(dir) == nil))
	var baseline Baseline
	treetest.Must(t, baseline.Track(new(fsevents.Pool), dir))
	defer baseline.Untrack()
	d, err := Open(dir)
	treetest.Must(t, err)
	defer func() { treetest.Must(t, d.Close()) }()
	c, err := newCapture(d, Options{Baseline: &baseline}, true)
	treetest.Must(t, err)
	treetest.Must(t, c.pass(t.Context(), nil), os.Mkdir(dir+"/new", 0o755))
	refusals := 0
	c.CheckPause = func(_ context.Context, need time.Duration) error {
		if need == 0 {
			return nil
		}
		refusals++
		return io.ErrNoProgress
	}
	treetest.Must(t, c.preparePause(t.Context()))
	if refusals != 1 || c.tracked.found["new"] == nil {
		t.Errorf("after %d refusals, the passes have found %v", refusals, c.tracked.found)
	}
	c.CheckPause = func(context.Context, time.Duration) error { return io.ErrNoProgress }
	if err := c.preparePause(t.Context()); !errors.Is(err, io.ErrNoProgress) {
		t.Errorf("a pause that never fits has led to %v", err)
	}
}
