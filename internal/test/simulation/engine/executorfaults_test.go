//go:build linux

package engine

import (
	"os"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/mountcheck"
	"github.com/shoal-cluster/shoal/task/volume"
)

func TestExecutorExplainsAnExitThatItMissed(t *testing.T) {
	for name, c := range map[string]struct{ stopped, restarted bool }{
		"completed":                        {},
		"stopped":                          {stopped: true},
		"stopped, and the engine restarts": {stopped: true, restarted: true},
	} {
		t.Run(name, func(t *testing.T) {
			h, x := newSocketHost(t, nil)
			app := "kind=job,run=1ms,exit=0"
			if c.stopped {
				app = "stop=1ms"
			}
			state, a := oneTask(app)
			id, _, err := x.Tasks.Create(t.Context(), state, a)
			h.must(err)
			h.must(x.Tasks.Start(t.Context(), id))
			if c.stopped {
				h.must(x.Tasks.Stop(t.Context(), id))
			}
			h.eventually("the container exits", func() bool { return !h.Engine.Containers()[0].Running })
			if c.restarted {
				h.Engine.Stop()
				h.must(h.Engine.Start())
			}
			watchHints(t, x)
			got, err := x.Tasks.Inspect(t.Context(), id)
			h.must(err)
			if got.Phase != task.Exited || got.ExitCode != 0 || got.ExitForgotten != c.restarted || got.Signalled != (c.stopped && !c.restarted) {
				t.Errorf("the container is %+v", got)
			}
		})
	}
}

func TestExecutorAvoidsAHungVolume(t *testing.T) {
	h, x := newSocketHost(t, nil)
	ctx := t.Context()
	hung, err := x.Volumes.CreateVolume(ctx, "data", nil)
	h.must(err)
	_, err = x.Volumes.CreateVolume(ctx, "healthy", nil)
	h.must(err)
	h.must(os.Remove(hung.Dir))
	h.must(os.Symlink(t.TempDir(), hung.Dir))
	x.Volumes.Mounts = mountcheck.New(func(path string) {
		if path == hung.Dir {
			<-ctx.Done()
		}
	})
	if found := x.Volumes.FindHungMounts(ctx); !slices.Equal(found, []string{"data"}) {
		t.Errorf("the hung mounts are %v", found)
	}
	agent := volume.New(volume.Config{Engine: x.AllVolumes, Log: zap.NewNop()})
	found, err := agent.Inspect(ctx, []string{"data", "healthy"}, true)
	if err != nil || !found.Volumes["data"].Hung || found.Volumes["healthy"].Bytes == nil {
		t.Errorf("the volumes are %+v, %v", found, err)
	}
	if found, err = agent.Inspect(ctx, nil, false); err != nil || !found.Volumes["data"].Hung {
		t.Errorf("the inventory is %+v, %v", found, err)
	}
	if disk, err := x.Disk.DiskUsage(ctx); err != nil || disk.HungVolume != "data" || disk.Volumes != nil || disk.Images == nil {
		t.Errorf("the disk usage is %+v, %v", disk, err)
	}
	state, a := oneTask("stop=1ms")
	_, _, err = x.Tasks.Create(ctx, state, a)
	h.wantError(err, errdefs.ErrUnavailable, "does not respond")
}
