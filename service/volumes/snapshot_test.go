package volumes_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// stackWorld has the stack shop, in which each service writes a volume of the same name, and records the nodes' jobs.
type stackWorld struct {
	control.VolumeNodes
	*controltest.World
	state releases.State
	// fail, if set, returns the error of a backup job.
	fail func(nodeID string, names []string) error

	mu sync.Mutex
	// reads has "NODE VOLUME..." for each backup job that has succeeded, and steps "NODE STEP" for each step of a joint pause.
	reads, steps []string
	resumed      map[string]chan struct{}
}

func newStackWorld(t *testing.T) *stackWorld {
	w := &stackWorld{World: controltest.New(t), resumed: map[string]chan struct{}{}}
	for _, id := range []string{"n1", "n2", "n3"} {
		n := &api.Node{Meta: api.Meta{ID: id}, Features: api.Features(), Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
		n.Description.Hostname = id
		w.Put(n)
		w.resumed[id] = make(chan struct{}, 1)
	}
	return w
}

// add creates a service. It has no volume if nodeID is "".
func (w *stackWorld) add(name, nodeID string, dependsOn []string, labels ...string) {
	released := releases.Service{Name: name}
	for _, other := range dependsOn {
		released.After = append(released.After, api.Dependency{Service: other})
	}
	w.state.Services = append(w.state.Services, released)
	if nodeID == "" {
		return
	}
	w.Create(controltest.Spec(name, controltest.InStack("shop"), mounts(name, labels...)))
	u := volumes.NewSurvey(w.View()).Volume(name)
	u.Follow()
	v := api.Clone(u.Volume)
	v.State, v.Home, v.Created = api.VolumeReady, nodeID, true
	w.Put(v)
}

func (w *stackWorld) RunVolumeJob(ctx context.Context, nodeID string, job api.VolumeJob, _ func(uint64)) (api.JobResult, error) {
	if job.Kind == api.JobPauseStep {
		w.record(&w.steps, nodeID, string(job.PauseStep))
		if job.PauseStep == api.PauseResume {
			w.resumed[nodeID] <- struct{}{}
		}
		return api.JobResult{}, nil
	}
	r := api.JobResult{Snapshots: []api.VolumeSnapshot{{}}}
	names := []string{job.Volumes[0].Name}
	for _, m := range job.With {
		names = append(names, m.Volume.Name)
		r.With = append(r.With, api.MemberResult{Name: m.Volume.Name})
	}
	if w.fail != nil {
		if err := w.fail(nodeID, names); err != nil {
			return api.JobResult{}, err
		}
	}
	if job.JointPause != "" {
		select {
		case <-w.resumed[nodeID]:
		case <-ctx.Done():
			return api.JobResult{}, ctx.Err()
		}
	}
	// Without an order, the node with the highest number would finish first.
	time.Sleep(time.Duration('9'-nodeID[1]) * time.Second)
	w.record(&w.reads, nodeID, strings.Join(names, " "))
	return r, nil
}

func (w *stackWorld) record(list *[]string, nodeID, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*list = append(*list, nodeID+" "+text)
}

// snapshot saves all volumes, and checks which jobs have succeeded in which order.
func (w *stackWorld) snapshot(wantReads ...string) map[string]volumes.Saved {
	w.T.Helper()
	release, chunks, err := releases.New("shop", api.Release{Number: 1, Result: api.ReleaseSucceeded}, &w.state)
	if err != nil {
		w.T.Fatal(err)
	}
	for _, chunk := range chunks {
		w.Put(chunk)
	}
	w.Put(release)
	names := volumes.Group(volumes.NewSurvey(w.View()).Volumes).Names()
	request := volumes.SnapshotRequest{Volumes: names, Job: api.VolumeJob{Backup: &api.BackupPlan{}}}
	results := map[string]volumes.Saved{}
	for _, saved := range volumes.Snapshot(w.T.Context(), w.Store, w, request) {
		results[saved.Name] = saved
	}
	if !slices.Equal(w.reads, wantReads) {
		w.T.Errorf("the nodes have read %q, want %q; the results: %+v", w.reads, wantReads, results)
	}
	return results
}

func TestSnapshotOfAStack(t *testing.T) {
	onDB := []string{"db"}
	for name, test := range map[string]func(*testing.T, *stackWorld){
		"one pause on a node": func(_ *testing.T, w *stackWorld) {
			w.add("db", "n1", nil)
			w.add("web", "n1", onDB)
			w.snapshot("n1 db web")
		},
		"dependencies first, also through a service without data": func(_ *testing.T, w *stackWorld) {
			w.add("db", "n1", nil)
			w.add("pool", "", onDB)
			w.add("api", "n2", []string{"pool"})
			w.add("web", "n3", []string{"api"})
			w.snapshot("n1 db", "n2 api", "n3 web")
		},
		"nodes that depend on each other pause together": func(t *testing.T, w *stackWorld) {
			w.add("db", "n1", nil)
			w.add("api", "n2", onDB)
			w.add("web", "n1", []string{"api"})
			w.add("proxy", "n3", []string{"web"})
			w.snapshot("n2 api", "n1 db web", "n3 proxy")
			lastFrozen := max(slices.Index(w.steps, "n1 frozen"), slices.Index(w.steps, "n2 frozen"))
			firstResumed := min(slices.Index(w.steps, "n1 resume"), slices.Index(w.steps, "n2 resume"))
			if len(w.steps) != 14 || firstResumed < lastFrozen {
				t.Errorf("the steps: %q", w.steps)
			}
		},
		"a node that fails does not hold up a joint pause": func(t *testing.T, w *stackWorld) {
			w.add("db", "n1", nil)
			w.add("api", "n2", onDB)
			w.add("web", "n1", []string{"api"})
			w.fail = func(nodeID string, _ []string) error {
				return map[string]error{"n2": errors.New("disk error")}[nodeID]
			}
			if got := w.snapshot("n1 db web"); got["api"].Err == nil || got["web"].Err != nil {
				t.Errorf("%+v", got)
			}
		},
		"data without a pause follows its dependency": func(_ *testing.T, w *stackWorld) {
			w.add("db", "n1", nil)
			w.add("app", "n1", onDB, api.PauseLabel+"=false")
			w.add("proxy", "n1", []string{"app"})
			w.snapshot("n1 db proxy", "n1 app")
		},
		"a node that does not answer": func(t *testing.T, w *stackWorld) {
			w.add("db", "n1", nil)
			w.add("web", "n2", onDB)
			w.fail = func(nodeID string, _ []string) error { return map[string]error{"n1": errdefs.ErrUnavailable}[nodeID] }
			if got := w.snapshot("n2 web"); got["db"].Err == nil || got["web"].Err != nil {
				t.Errorf("%+v", got)
			}
		},
		"a group that makes the pause fail": func(t *testing.T, w *stackWorld) {
			w.add("cache", "n1", nil)
			w.add("db", "n1", nil)
			w.add("app", "n1", onDB)
			w.fail = func(_ string, names []string) error {
				return map[bool]error{true: errors.New("too slow")}[slices.Contains(names, "cache")]
			}
			if got := w.snapshot("n1 db", "n1 app"); got["cache"].Err == nil || got["db"].Err != nil || got["db"].Separate == nil {
				t.Errorf("%+v", got)
			}
		},
		"a volume that moves": func(t *testing.T, w *stackWorld) {
			w.add("db", "n1", nil)
			w.add("web", "n1", onDB)
			move := sync.OnceFunc(func() {
				v := api.Clone(volumes.NewSurvey(w.View()).Volume("db").Volume)
				v.Home = "n2"
				w.Put(v)
			})
			w.fail = func(string, []string) error {
				move()
				return nil
			}
			if got := w.snapshot("n1 db web", "n1 web", "n2 db", "n1 web"); got["db"].NodeID != "n2" || got["db"].Err != nil {
				t.Errorf("%+v", got)
			}
		},
		"an older node saves one group at a time": func(t *testing.T, w *stackWorld) {
			w.add("db", "n1", nil)
			w.add("app", "n1", onDB)
			w.Upgraded("n1", false)
			if got := w.snapshot("n1 db", "n1 app")["app"]; got.Err != nil || got.Separate != nil || len(got.Warnings) != 1 {
				t.Errorf("%+v", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newStackWorld(t)) })
		})
	}
}
