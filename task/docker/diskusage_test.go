package docker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/build"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/volume"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestDiskSummary(t *testing.T) {
	mounts := []container.MountPoint{{Type: "volume", Name: "data"}, {Type: "bind", Name: "data"}}
	of := func(id, service, image, state string, size int64) *container.Summary {
		return &container.Summary{ID: id, Labels: map[string]string{labelServiceID: service}, ImageID: image, State: state, SizeRw: size, Mounts: mounts}
	}
	var u engineDisk
	u.add(&types.DiskUsage{
		LayersSize: 100,
		Images: []*image.Summary{
			{ID: "web", Size: 50, SharedSize: 10, Containers: 2}, {ID: "old", Size: 40, SharedSize: 10}, {ID: "odd", Size: 30, SharedSize: -1, Containers: -1},
		},
		Containers: []*container.Summary{of("1", "s", "web", "running", 5), of("2", "s", "web", "exited", 3), of("3", "", "old", "running", 1)},
		Volumes:    []*volume.Volume{{Name: "data", UsageData: &volume.UsageData{Size: 7, RefCount: 2}}, {Name: "old", UsageData: &volume.UsageData{Size: 8}}, {Name: "remote", UsageData: &volume.UsageData{Size: -1, RefCount: -1}}, {Name: "new"}},
		BuildCache: []*build.CacheRecord{{Size: 4, InUse: true}, {Size: 2}, {Size: 9, Shared: true}},
	}, allDiskObjects)
	var got api.NodeDisk
	u.summarize(&got)
	got.Services = u.services(map[string]uint64{"1": 11, "3": 12})
	if d := cmp.Diff(api.NodeDisk{
		Images:     &api.DiskPart{Total: 3, Active: 1, Size: 100, Reclaimable: 30},
		Containers: &api.DiskPart{Total: 3, Active: 2, Size: 9, Reclaimable: 3},
		Volumes:    &api.DiskPart{Total: 4, Active: 1, Size: 15, Reclaimable: 8},
		BuildCache: &api.DiskPart{Total: 3, Active: 1, Size: 6, Reclaimable: 2},
		Services:   []api.ServiceDisk{{ID: "s", Containers: 2, Images: 50, Layers: 8, Volumes: 7, Logs: 11}},
	}, got); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}

	u, got = engineDisk{}, api.NodeDisk{}
	u.add(&types.DiskUsage{}, types.ImageObject)
	u.summarize(&got)
	if got.Images == nil || got.Containers != nil || got.Volumes != nil || got.BuildCache != nil {
		t.Errorf("only images were measured: %+v", got)
	}
}

func TestSharedLayersInUseAreNotReclaimable(t *testing.T) {
	for containers, want := range map[int64]uint64{0: 105, 1: 5} {
		u := engineDisk{layers: 105, images: []*image.Summary{{Size: 100, SharedSize: 100, Containers: containers}, {Size: 105, SharedSize: 100}}}
		if got := u.imagePart().Reclaimable; got != want {
			t.Errorf("with %d containers, %d bytes are reclaimable, want %d", containers, got, want)
		}
	}
}

// TestSlowEngine requests the disk usage from an engine that needs a minute to measure it. The measurement
// must continue after the request times out, and later requests must get its result.
func TestSlowEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, calls, fail := newDiskMeter(nil, nil), 0, error(nil)
		defer d.close()
		ask := func() (int64, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			defer cancel()
			u, _, err := d.get(ctx, types.VolumeObject, func(ctx context.Context) (types.DiskUsage, error) {
				calls++
				select {
				case <-time.After(time.Minute):
				case <-ctx.Done():
					return types.DiskUsage{}, ctx.Err()
				}
				return types.DiskUsage{LayersSize: int64(calls)}, fail
			})
			synctest.Wait() // The measurement shares calls and fail with the test.
			if u == nil {
				return 0, err
			}
			return u.LayersSize, err
		}
		for range 3 {
			if n, err := ask(); n != 0 || err != nil || calls != 1 {
				t.Errorf("while the engine measures, there are %d and %v after %d calls", n, err, calls)
			}
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		fail = errors.New("broken")
		if n, err := ask(); n != 1 || err != nil {
			t.Errorf("after a minute there are %d and %v", n, err)
		}
		time.Sleep(diskUsageTTLFactor * time.Minute)
		if n, _ := ask(); n != 1 || calls != 2 {
			t.Errorf("the last figures are %d after %d calls", n, calls)
		}
	})
}

func TestLogSizes(t *testing.T) {
	root := t.TempDir()
	for name, size := range map[string]int{"a/a-json.log": 3, "a/a-json.log.1": 4, "a/config.v2.json": 5, "b/local-logs/container.log": 6} {
		path := filepath.Join(root, "containers", name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if d := cmp.Diff(map[string]uint64{"a": 7, "b": 6}, logSizes(root)); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
}
