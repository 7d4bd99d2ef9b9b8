package backups

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// stacksWorld has stacks with one volume each, and records when the volumes are read.
type stacksWorld struct {
	control.VolumeNodes
	*controltest.World
	began time.Time

	mu    sync.Mutex
	reads map[string][]time.Duration
}

func newStacksWorld(t *testing.T) *stacksWorld {
	w := &stacksWorld{World: controltest.New(t), began: time.Now(), reads: map[string][]time.Duration{}}
	w.Volumes = w
	w.Upgraded("node1", true)
	w.addStack("shop", "shop_data")
	w.addStack("blog", "blog_data")
	w.addStack("shop--pr", "shop--pr_data"+api.PreviewVolumeSuffix)
	w.Put(&api.StackPreview{Meta: api.Meta{ID: "preview"}, Stack: "shop--pr", Of: "shop", Until: w.began.Add(time.Hour)})
	return w
}

func (w *stacksWorld) addStack(stack, volume string) {
	w.Create(controltest.Spec(stack+"_db", controltest.InStack(stack), func(s *swarm.ServiceSpec) {
		options := &mount.VolumeOptions{Labels: map[string]string{api.HomeLabel: "true", api.StackLabel: stack}}
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: volume, Target: "/data", VolumeOptions: options}}
	}))
	u := volumes.NewSurvey(w.View()).Volume(volume)
	u.Follow()
	v := api.Clone(u.Volume)
	v.State, v.Home, v.Created = api.VolumeReady, "node1", true
	w.Put(v)
}

func (w *stacksWorld) RunVolumeJob(_ context.Context, _ string, job api.VolumeJob, _ func(uint64)) (api.JobResult, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := job.Volumes[0].Name
	w.reads[name] = append(w.reads[name], time.Since(w.began).Truncate(time.Minute))
	return api.JobResult{Snapshots: []api.VolumeSnapshot{{ID: "1"}}}, nil
}

// deploy begins a deployment, and returns a function that ends it.
func (w *stacksWorld) deploy(stack string) (end func()) {
	id := api.NewID()
	w.Put(&api.StoredDeployment{Meta: api.Meta{ID: id}, Status: api.DeploymentStatus{ID: id, Stack: stack, Phase: api.DeploymentRunning}})
	return func() {
		if err := w.Store.Update(w.T.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindDeployment, id) }); err != nil {
			w.T.Error(err)
		}
	}
}

// collect makes a backup, and checks in which minutes it has read the volumes of shop and blog, and that it has no others.
func (w *stacksWorld) collect(shop, blog []time.Duration) (Backup, string) {
	w.T.Helper()
	s := &saver{leader: leader{Control: w.Control, self: "node1"}, activity: &activity{}, archive: &listArchive{}}
	b, _, err := s.collect(w.T.Context())
	if err != nil {
		w.T.Fatal(err)
	}
	if len(b.Data) != 2 || len(w.reads) != 2 || !slices.Equal(w.reads["shop_data"], shop) || !slices.Equal(w.reads["blog_data"], blog) {
		w.T.Errorf("the volumes were read at %v, and the backup has %+v", w.reads, b.Data)
	}
	return b, strings.Join(s.outcome.Warnings, "\n")
}

func TestDeploymentHoldsUpOnlyItsOwnStack(t *testing.T) {
	atOnce := []time.Duration{0}
	for name, test := range map[string]func(*testing.T, *stacksWorld){
		"a preview": func(t *testing.T, w *stacksWorld) {
			w.deploy("shop--pr")
			if b, warnings := w.collect(atOnce, atOnce); b.IsOvertaken || warnings != "" || time.Since(w.began) > time.Second {
				t.Errorf("after %s: %+v, %s", time.Since(w.began), b, warnings)
			}
		},
		"a deployment that ends": func(t *testing.T, w *stacksWorld) {
			time.AfterFunc(time.Minute, w.deploy("blog"))
			if b, warnings := w.collect(atOnce, []time.Duration{time.Minute}); b.IsOvertaken || warnings != "" {
				t.Errorf("%+v, %s", b, warnings)
			}
		},
		"a deployment that hangs": func(t *testing.T, w *stacksWorld) {
			w.deploy("blog")
			if b, warnings := w.collect(atOnce, []time.Duration{deploymentTimeout}); !b.IsOvertaken || !strings.Contains(warnings, "(blog)") {
				t.Errorf("%+v, %s", b, warnings)
			}
		},
		"a stack that changes after it was read": func(t *testing.T, w *stacksWorld) {
			time.AfterFunc(2*time.Minute, w.deploy("blog"))
			time.AfterFunc(time.Minute, func() {
				s, _ := w.View().Services.One(store.ByName, "shop_db")
				w.Change(s.ID, controltest.Image("db:2"))
			})
			if b, _ := w.collect([]time.Duration{0, 2 * time.Minute}, []time.Duration{2 * time.Minute}); b.IsOvertaken {
				t.Errorf("%+v", b)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newStacksWorld(t)) })
		})
	}
}

func TestRestoredClusterKeepsOnlyThePreviewsOfItsBackup(t *testing.T) {
	for _, hasPreview := range []bool{false, true} {
		w := newStacksWorld(t)
		b := Backup{Stacks: stacksOf(w.View())}
		if hasPreview {
			b.Stacks = append(b.Stacks, "shop--pr")
		}
		if err := prepareState(t.Context(), w.Store, &api.Restore{Meta: api.Meta{ID: "restore"}}, "", b); err != nil {
			t.Fatal(err)
		}
		if starts := startingServices(w.View(), "")["shop--pr_db"] != nil; starts != hasPreview {
			t.Errorf("the backup has the stacks %q, and the preview starts: %v", b.Stacks, starts)
		}
		if _, err := planStack(w.View(), b, api.RestoreRequest{Stack: "shop--pr"}, false); (err == nil) != hasPreview {
			t.Errorf("the backup has the stacks %q, and the restore of the preview returns %v", b.Stacks, err)
		}
	}
}
