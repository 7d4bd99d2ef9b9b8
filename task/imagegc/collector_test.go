package imagegc

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/task"
)

// disk is a fake engine whose disk has a capacity of 100 units.
type disk struct {
	present []Image
	refused string // an image that the engine refuses to remove
	removed []string
	onList  func()
}

func (d *disk) Images(context.Context) ([]Image, error) {
	if d.onList != nil {
		d.onList()
	}
	return slices.Clone(d.present), nil
}

func (d *disk) RemoveImage(_ context.Context, i api.LocalImage) error {
	if i.Tags[0] == d.refused {
		return errors.New("in use")
	}
	d.present = slices.DeleteFunc(d.present, func(o Image) bool { return o.ID == i.ID })
	d.removed = append(d.removed, i.Tags[0])
	return nil
}

func (d *disk) full(context.Context) (float64, error) {
	sum := 0.0
	for _, i := range d.present {
		sum += float64(i.Size)
	}
	return sum, nil
}

// rig is a test setup with five images of 18 units each: web:1 to web:5, pulled in this order. web:5 is in use.
type rig struct {
	*disk
	*Collector
	state  *api.NodeState
	needed []string
	asked  int
	err    error // the error that the managers return
	count  int
}

func newRig(t *testing.T) *rig {
	r := &rig{disk: &disk{}, state: &api.NodeState{ImageGC: 80}}
	record := OpenRecord(filepath.Join(t.TempDir(), "images.json"), zap.NewNop())
	for n := range 5 {
		c := string(rune('1' + n))
		i := local(c, "web:"+c)
		record.Pulled(nil, "web:"+c, i)
		r.present = append(r.present, Image{LocalImage: i, Size: 18, InUse: n == 4})
	}
	r.Collector = New(Config{
		Engine: r.disk, Record: record, State: func() *api.NodeState { return r.state }, Full: r.full, Log: zap.NewNop(), Removed: func() { r.count++ },
		Needed: func(_ context.Context, images []api.LocalImage) (needed []string, err error) {
			r.asked++
			for _, i := range images {
				if slices.Contains(r.needed, i.Tags[0]) {
					needed = append(needed, i.ID)
				}
			}
			return needed, r.err
		},
	})
	return r
}

func TestCollector(t *testing.T) {
	assigned := func(image string) map[string]*api.Assignment {
		rev := &api.Revision{}
		rev.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
		return map[string]*api.Assignment{"t": {Revision: rev}}
	}
	for name, c := range map[string]struct {
		given   func(r *rig)
		removed string
		stuck   string // a part of the reason why no more space can be freed
	}{
		"oldest first, until there is room": {func(*rig) {}, "web:1", ""},
		"off":                               {func(r *rig) { r.state.ImageGC = 0 }, "", ""},
		"no state yet":                      {func(r *rig) { r.state = nil }, "", ""},
		"enough room":                       {func(r *rig) { r.state.ImageGC = 90 }, "", ""},
		"less room":                         {func(r *rig) { r.state.ImageGC = 40 }, "web:1 web:2 web:3 web:4", ""},
		"needed for a rollback":             {func(r *rig) { r.needed = []string{"web:1", "web:3"} }, "web:2", ""},
		"all are needed":                    {func(r *rig) { r.needed = []string{"web:1", "web:2", "web:3", "web:4"} }, "", "containers use 1, services or their last revisions need 4"},
		"no manager":                        {func(r *rig) { r.err = errors.New("no leader") }, "", "no leader"},
		"the engine refuses one":            {func(r *rig) { r.refused = "web:1" }, "web:2", ""},
		"used until now": {func(r *rig) {
			r.present[0].InUse = true
			r.checkDisk(t.Context(), time.Now().Add(time.Second)) // this removes web:2
			r.present[0].InUse = false
			r.present = append(r.present, Image{LocalImage: local("9", "mine:1"), Size: 18})
		}, "web:2 web:3", ""},
		"the user's": {func(r *rig) {
			for i := range r.present {
				r.present[i].Tags = append(r.present[i].Tags, "mine:"+r.present[i].Tags[0][4:])
			}
		}, "", "containers use 1, shoal did not pull 4"},
		"another image is built on it": {func(r *rig) { r.present[0].IsParent = true }, "web:2", ""},
		"one of two builds still uses it": {func(r *rig) {
			r.Keep("web:1")
			r.Keep("web:1")()
		}, "web:2", ""},
		"a build has finished": {func(r *rig) { r.Keep("web:1")() }, "web:1", ""},
		"needed under its ID in the cluster": {func(r *rig) {
			r.present[0].ClusterIDs = []string{"sha256:" + strings.Repeat("c", 64)}
			r.state.Tasks = assigned("app")
			r.state.Tasks["t"].Revision.Images.IDs = r.present[0].ClusterIDs
		}, "web:2", ""},
		// The leader did not know about the task yet when it listed the needed images.
		"a task was just assigned": {func(r *rig) { r.state.Tasks = assigned("web:1") }, "web:2", ""},
	} {
		r := newRig(t)
		c.given(r)
		r.checkDisk(t.Context(), time.Now())
		if got := strings.Join(r.removed, " "); got != c.removed || r.count != len(r.removed) {
			t.Errorf("%s: removed %q, and counted %d; want %q", name, got, r.count, c.removed)
		}
		if got := r.Stuck(); !strings.Contains(got, c.stuck) || (got == "") != (c.stuck == "") {
			t.Errorf("%s: stuck because of %q, want %q", name, got, c.stuck)
		}
	}
}

// TestNothingToRemove checks that the collector does not keep asking the leader when no image can be removed,
// and that the problem is cleared once the disk has room again.
func TestNothingToRemove(t *testing.T) {
	r, now := newRig(t), time.Now()
	r.needed = []string{"web:1", "web:2", "web:3", "web:4"}
	for range int(retryAfter / poll.Relaxed) {
		r.checkDisk(t.Context(), now)
		now = now.Add(poll.Relaxed)
	}
	if r.asked != 1 || r.Stuck() == "" {
		t.Errorf("within a minute, the leader was asked %d times; stuck: %q", r.asked, r.Stuck())
	}
	r.checkDisk(t.Context(), now)
	if r.asked != 2 {
		t.Errorf("after a minute, the leader was asked %d times", r.asked)
	}
	r.state.ImageGC = 95
	r.checkDisk(t.Context(), now)
	if why := r.Stuck(); why != "" {
		t.Errorf("the disk has room, and is stuck: %s", why)
	}
}

// slowEngine blocks while it removes an image.
type slowEngine struct {
	*disk
	removing, finish chan struct{}
}

func (s slowEngine) RemoveImage(ctx context.Context, i api.LocalImage) error {
	close(s.removing)
	<-s.finish
	return s.disk.RemoveImage(ctx, i)
}

type pulling struct {
	task.Executor
	pull func()
}

func (p pulling) Pull(context.Context, *api.Assignment, func(string)) error { p.pull(); return nil }

// TestPullWaitsForRemoval checks that a pull does not find an image that is being removed.
func TestPullWaitsForRemoval(t *testing.T) {
	r := newRig(t)
	slow := slowEngine{r.disk, make(chan struct{}), make(chan struct{})}
	r.cfg.Engine = slow
	done := make(chan struct{})
	go func() { defer close(done); r.checkDisk(t.Context(), time.Now()) }()
	<-slow.removing
	seen := make(chan int, 1)
	go func() {
		_ = r.Guard(pulling{pull: func() { seen <- len(r.removed) }}).Pull(t.Context(), nil, nil)
	}()
	select {
	case <-seen:
		t.Error("a pull looked at an image that was being removed")
	case <-time.After(20 * time.Millisecond):
		close(slow.finish)
		if n := <-seen; n != 1 {
			t.Errorf("the pull sees %d images removed", n)
		}
	}
	<-done
}

// checkDisk does what Run and the reclaimer do at a time.
func (c *Collector) checkDisk(ctx context.Context, now time.Time) {
	c.update(ctx, now)
	if full, err := c.cfg.Full(ctx); err == nil && c.isDue(full, now) {
		c.free(ctx, func() bool { return true }, now)
	}
}
