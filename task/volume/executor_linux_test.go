package volume

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// containers is a fake executor that creates volumes as an engine does, and whose containers exit immediately.
type containers struct {
	task.Executor
	engine *engine
	mount  mount.Mount // the mount of the last container
}

func (c *containers) Create(ctx context.Context, _ *api.NodeState, a *api.Assignment) (string, []api.Note, error) {
	id := api.NewID()
	c.mount = a.Revision.Spec.TaskTemplate.ContainerSpec.Mounts[0]
	c.engine.mounts[id] = []string{c.mount.Source}
	_, err := c.engine.CreateVolume(ctx, c.mount.Source, nil)
	return id, nil, err
}

func (*containers) Start(context.Context, string) error { return nil }

func (*containers) Inspect(_ context.Context, id string) (*task.Container, error) {
	return &task.Container{ID: id, Phase: task.Exited}, nil
}

// host is a test node that runs tasks with the volume "data".
type host struct {
	*testing.T
	*engine
	agent    *Agent
	inner    *containers
	executor *Executor
	volume   api.TaskVolume
	last     string // the last container
}

func newHost(t *testing.T) *host {
	h := &host{T: t, volume: api.TaskVolume{Name: "data", Data: api.DataIdentity{}.Next(occasion)}}
	h.agent, h.engine = newAgent(t)
	h.inner = &containers{engine: h.engine}
	h.executor = NewExecutor(h.inner, h.engine)
	return h
}

func (h *host) start() (err error) {
	revision := &api.Revision{}
	revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data"}}}
	a := &api.Assignment{Task: &api.Task{Volumes: []api.TaskVolume{h.volume}}, Revision: revision}
	if h.last, _, err = h.executor.Create(h.Context(), &api.NodeState{Node: &api.Node{}}, a); err != nil {
		return err
	}
	return h.executor.Start(h.Context(), h.last)
}

// run starts a first task that writes to the volume, and simulates the leader inspecting the volume.
func (h *host) run() {
	must(h.T, h.start())
	h.put("data", "rows")
	h.volume.Expected, h.volume.Identified = true, true
	if f := h.facts(); !f.HasData || f.Data.ID != h.volume.Data.ID {
		h.Fatalf("%+v", f)
	}
}

func (h *host) exit() {
	_, err := h.executor.Inspect(h.Context(), h.last)
	must(h.T, err)
}

func (h *host) facts() api.VolumeFacts {
	found, err := h.agent.Inspect(h.Context(), nil, false)
	must(h.T, err)
	return found.Volumes["data"]
}

func (h *host) removeFiles() { must(h.T, os.Remove(filepath.Join(h.data("data"), "file"))) }

// replaceDirectory replaces the volume's directory with an empty directory.
func (h *host) replaceDirectory() {
	must(h.T, os.Rename(h.data("data"), filepath.Join(h.TempDir(), "old")), os.Mkdir(h.data("data"), 0o755))
}

func TestTaskDoesNotStartWithoutItsData(t *testing.T) {
	for name, c := range map[string]struct {
		happens func(h *host)
		loss    string // "" if the next task starts
	}{
		"the application empties its volume":          {func(h *host) { h.removeFiles(); h.exit() }, ""},
		"it does so just before a reboot":             {func(h *host) { h.removeFiles() }, ""},
		"the volume is emptied while no task runs":    {func(h *host) { h.exit(); h.removeFiles() }, ""},
		"the directory is another one after a reboot": {(*host).replaceDirectory, "replaced by an empty one"},
		"the directory is a new file system": {func(h *host) {
			h.replaceDirectory()
			must(h.T, os.Mkdir(filepath.Join(h.data("data"), "lost+found"), 0o700))
		}, "replaced by an empty one"},
		"the directory is missing": {func(h *host) { must(h.T, os.RemoveAll(h.data("data"))) }, "directory is missing"},
		"the volume is created again": {func(h *host) {
			must(h.T, os.RemoveAll(filepath.Dir(h.data("data"))), os.MkdirAll(h.data("data"), 0o755))
		}, api.VolumeRecreated},
		"a user puts the data into a new volume": {func(h *host) {
			must(h.T, os.RemoveAll(filepath.Dir(h.data("data"))))
			h.put("data", "restored by hand")
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.run()
			c.happens(h)
			err := h.start()
			if c.loss == "" {
				must(t, err)
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.loss) {
				t.Fatalf("got %v, want %q", err, c.loss)
			}
			if _, _, err := h.agent.source(t.Context(), api.JobVolume{Name: "data"}); err == nil && c.loss != api.VolumeRecreated {
				t.Error("the volume can be backed up")
			}
			h.volume.Data, h.volume.Identified = h.volume.Data.Next(occasion), c.loss == api.VolumeRecreated
			if err := h.start(); err == nil {
				t.Error("a new generation is taken for a confirmation")
			}
			h.volume.Data, h.volume.Identified = h.volume.Data.NextLine(occasion), false
			must(t, h.start())
		})
	}
}

// TestDiskIsNotMounted covers a volume whose disk is not mounted while the directory under the mount point
// also has files. A new daemon restarts the container, as after a reboot without managers.
func TestDiskIsNotMounted(t *testing.T) {
	testenv.Need(t, testenv.Root)
	h := newHost(t)
	h.put("data", "from before the disk was added")
	must(t, unix.Mount("tmpfs", h.data("data"), "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { _ = unix.Unmount(h.data("data"), 0) })
	h.run()
	must(t, unix.Unmount(h.data("data"), 0))
	if err := NewExecutor(h.inner, h.engine).Start(t.Context(), h.last); err == nil || !strings.Contains(err.Error(), "is not mounted") {
		t.Errorf("without the disk: %v", err)
	}
	if f := h.facts(); f.Exists || f.HasData || !strings.Contains(f.Lost, "is not mounted") {
		t.Errorf("%+v", f)
	}
	must(t, unix.Mount("tmpfs", h.data("data"), "tmpfs", 0, "size=1m"))
	h.put("data", "rows")
	must(t, h.start())
}

func TestNewVolumeSurvivesPrune(t *testing.T) {
	h := newHost(t)
	h.run()
	if o := h.inner.mount.VolumeOptions; o == nil || o.DriverConfig.Options[api.PruneGuardOption] != api.PruneGuardValue {
		t.Errorf("the mount of a new volume: %+v", o)
	}
	must(t, h.start())
	if o := h.inner.mount.VolumeOptions; o != nil {
		t.Errorf("the mount of a volume that exists: %+v", o)
	}
}

func TestTaskDoesNotStartOnOlderGeneration(t *testing.T) {
	h := newHost(t)
	h.run()
	older := h.volume.Data
	h.volume.Data = older.Next(occasion)
	if err := h.start(); err == nil || !strings.Contains(err.Error(), api.VolumeRolledBack) || h.facts().Data.ID != older.ID {
		t.Errorf("%v, %+v", err, h.facts())
	}
}

// TestMissingDiskReturns covers a user who continues without a missing disk, which a later boot then mounts
// over the newer data.
func TestMissingDiskReturns(t *testing.T) {
	do := func(h *host, job api.VolumeJob) {
		h.volume.Data = h.volume.Data.NextLine(occasion)
		must(h.T, runOn(h.T, h.agent, job, api.JobVolume{Name: "data", Data: h.volume.Data}))
	}
	for name, continueWithout := range map[string]func(*host){
		"restore": func(h *host) {
			restored := h.data(restorePrefix + "data")
			must(h.T, os.MkdirAll(filepath.Join(restored, dataDir), 0o755), os.WriteFile(filepath.Join(restored, versionFile), []byte("v"), 0o644))
			do(h, api.VolumeJob{Kind: api.JobActivate, Restored: true, Version: "v", Until: occasion})
		},
		"failover and move back": func(h *host) {
			do(h, api.VolumeJob{Kind: api.JobSetAside, Until: occasion})
			if f := h.facts(); !f.Data.IsUnset() || exists(filepath.Join(h.data("data"), "..", recordFile)) {
				h.Fatalf("the former home keeps the identity of its missing disk: %+v", f)
			}
			h.putCopy("data", "v", "rows")
			do(h, api.VolumeJob{Kind: api.JobActivate, Version: "v", Until: occasion.Add(time.Hour)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			disk, dir := treetest.Tmpfs(t, "1m"), h.data("data")
			must(t, os.MkdirAll(dir, 0o755), unix.Mount(disk, dir, "", unix.MS_BIND, ""))
			t.Cleanup(func() { _ = unix.Unmount(dir, 0) })
			h.run()
			h.exit()
			must(t, unix.Unmount(dir, 0))
			if f := h.facts(); f.Lost != api.VolumeUnmounted {
				t.Fatalf("%+v", f)
			}
			continueWithout(h)
			must(t, h.start())
			h.put("data", "weeks of new rows")
			h.exit()

			must(t, unix.Mount(disk, dir, "", unix.MS_BIND, ""))
			if err := h.start(); err == nil || !strings.Contains(err.Error(), api.VolumeHidden) {
				t.Fatalf("a task on the old disk: %v", err)
			}
			h.volume.Data = h.volume.Data.NextLine(occasion) // simulates "shoal volume confirm"
			h.volume.Identified = false
			must(t, h.start())
			h.exit()
			must(t, h.start())
		})
	}
}

func TestDataMayMoveToADisk(t *testing.T) {
	h := newHost(t)
	h.run()
	h.exit()
	otherDisk := []byte(`{"Inode":2,"Born":1,"Mounted":true}`) // a different disk, which was missing earlier
	must(t, os.WriteFile(filepath.Join(h.data("data"), "..", unmountedFile), otherDisk, 0o600))
	must(t, unix.Mount(treetest.Tmpfs(t, "1m"), h.data("data"), "", unix.MS_BIND, ""))
	t.Cleanup(func() { _ = unix.Unmount(h.data("data"), 0) })
	h.put("data", "rows")
	must(t, h.start())
	if !h.facts().Mounted {
		t.Error("the node does not report the disk")
	}

	// The data on a mounted disk cannot be set aside, and no empty volume may be left that claims to have it.
	job := api.VolumeJob{Kind: api.JobSetAside, Until: occasion}
	if runOn(t, h.agent, job, api.JobVolume{Name: "data"}) == nil || h.text("data") != "rows" {
		t.Error("the data was set aside")
	}
	if _, found, err := h.agent.find(t.Context(), api.AsideName("data", occasion)); found || err != nil {
		t.Errorf("a volume for the data is left: %v", err)
	}
}

// TestArrivedDataIsRemovedBeforeItsTask covers a task that was assigned during a volume move and took long to
// pull its image. The moved data is removed before the task starts.
func TestArrivedDataIsRemovedBeforeItsTask(t *testing.T) {
	h := newHost(t)
	h.volume = api.TaskVolume{Name: "data", Arriving: true}
	if err := h.start(); err == nil || !strings.Contains(err.Error(), api.VolumeRemoved) {
		t.Errorf("a task without the data: %v", err)
	}
}

// TestInventoryReportsDiskBesideReplica covers a volume that a user has created to mount a disk on. The
// volume has no record, but the leader needs to know that the replica on this node cannot be promoted.
func TestInventoryReportsDiskBesideReplica(t *testing.T) {
	h := newHost(t)
	h.putCopy("data", "v1", "rows")
	_, err := h.CreateVolume(t.Context(), "data", nil)
	must(t, err)
	if f := h.facts(); f.Mounted {
		t.Errorf("without a disk: %+v", f)
	}
	must(t, unix.Mount(treetest.Tmpfs(t, "1m"), h.data("data"), "", unix.MS_BIND, ""))
	t.Cleanup(func() { _ = unix.Unmount(h.data("data"), 0) })
	if f := h.facts(); !f.Mounted || f.Replica == nil {
		t.Errorf("with a disk: %+v", f)
	}
}

// TestDiskOnFormerHomeIsReported checks that a disk is also reported if it is mounted on the empty volume
// that a former home node keeps, because that volume cannot be replaced either.
func TestDiskOnFormerHomeIsReported(t *testing.T) {
	h := newHost(t)
	_, err := h.CreateVolume(t.Context(), "data", nil)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(filepath.Dir(h.data("data")), leftFile), nil, 0o600))
	must(t, unix.Mount(treetest.Tmpfs(t, "1m"), h.data("data"), "", unix.MS_BIND, ""))
	t.Cleanup(func() { _ = unix.Unmount(h.data("data"), 0) })
	found, err := h.agent.Inspect(t.Context(), []string{"data"}, false)
	if f := found.Volumes["data"]; err != nil || !f.Mounted || f.Exists {
		t.Errorf("without a replica: %+v, %v", f, err)
	}
	h.putCopy("data", "v1", "rows")
	if f := h.facts(); !f.Mounted || f.Exists || f.Replica == nil {
		t.Errorf("with a replica: %+v", f)
	}
}
