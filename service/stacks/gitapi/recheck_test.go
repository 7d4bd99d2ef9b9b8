package gitapi_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

// registry has one digest for all tags, which is one letter repeated 64 times.
type registry struct {
	mu     sync.Mutex
	letter string
	err    error
}

func appImage(letter string) string { return "app:latest@sha256:" + strings.Repeat(letter, 64) }

func (r *registry) Current(context.Context, string, []string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return "sha256:" + strings.Repeat(r.letter, 64), r.err
}

func (*registry) Tags(context.Context, string, []string) ([]string, error) {
	return nil, errors.ErrUnsupported
}

func (r *registry) push(letter string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.letter, r.err = letter, err
}

func (w *world) ask(how func(*store.Tx, *api.GitStack) error) {
	w.T.Helper()
	if err := w.Store.Update(w.T.Context(), func(tx *store.Tx) error {
		g, _ := tx.GitStacks.One(store.ByName, "shop")
		return how(tx, g)
	}); err != nil {
		w.T.Fatal(err)
	}
	synctest.Wait()
}

// release records the stack's current state, as a deployment does.
func (w *world) release() {
	w.T.Helper()
	if err := historytest.Confirm(w.T.Context(), w.Control, "shop", nil); err != nil {
		w.T.Fatal(err)
	}
}

// deployedApp deploys the first commit of a stack whose service has the image "a" of a moving tag.
func (w *world) deployedApp() *api.Service {
	w.registry.push("a", nil)
	s := w.Create(controltest.Spec("shop_web", controltest.Image(appImage("a")), controltest.InStack("shop", api.StackImageLabel, "app:latest")))
	w.release()
	w.follow(w.Control)
	w.after(time.Minute, "a")
	return s
}

// deployImage does to a service what the deployment in progress would do.
func (w *world) deployImage(s *api.Service, letter string) {
	w.Change(s.ID, controltest.Image(appImage(letter)))
	w.release()
}

func (w *world) recheckEnded(problem string) {
	w.T.Helper()
	s := w.status()
	if s.PendingRecheck != 0 || (s.RecheckProblem == "") != (problem == "") || !strings.Contains(s.RecheckProblem, problem) {
		w.T.Fatalf("recheck %d is pending, with the problem %q; want %q", s.PendingRecheck, s.RecheckProblem, problem)
	}
}

func TestWebhookDeploysANewImage(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		s := w.deployedApp()
		w.ask(gitapi.Ask)
		w.after(time.Minute)
		w.recheckEnded("")

		w.registry.push("b", nil)
		w.ask(gitapi.AskToPoll)
		w.after(time.Hour)
		w.ask(gitapi.Ask)
		w.deployImage(s, "b")
		w.after(time.Hour, "a")
		w.recheckEnded("")

		w.registry.push("c", errors.New("registry away"))
		w.ask(gitapi.Ask)
		w.after(time.Hour)
		w.recheckEnded("registry away")
	})
}

func TestImageThatIsPushedDuringADeployment(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		s := w.deployedApp()
		w.set(func() { w.head = "b" })
		w.ask(gitapi.AskToPoll)
		w.registry.push("b", nil)
		w.ask(gitapi.Ask)
		w.after(11*time.Second, "b")
		w.deployImage(s, "b")
		w.after(time.Hour, "b")
		w.recheckEnded("")
	})
}

func TestWebhookRightAfterThePollDeploysOnce(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.deployedApp()
		w.set(func() { w.head = "b" })
		w.ask(gitapi.AskToPoll)
		w.ask(gitapi.Ask)
		w.after(time.Hour, "b")
		w.recheckEnded("")
	})
}

func TestRetriesAreBounded(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.deployedApp()
		w.push("bad")
		w.after(time.Hour, "bad")
		w.ask(gitapi.AskToPoll)
		w.after(time.Hour)
		for range 10 {
			w.ask(gitapi.Ask)
		}
		w.after(time.Hour, "bad", "bad", "bad")
		w.recheckEnded("do not try this commit again")

		w.registry.push("b", nil) // A new image may be what the commit was missing.
		w.ask(gitapi.Ask)
		w.after(time.Hour, "bad")
	})
}

func TestRecheckDoesNotUndoChanges(t *testing.T) {
	for _, commit := range []string{"a", "bad"} {
		inWorld(t, func(_ *testing.T, w *world) {
			s := w.deployedApp()
			if commit == "bad" {
				w.push(commit)
				w.after(time.Minute, commit)
			}
			w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"FIX=1"} })
			w.registry.push("b", nil)
			w.ask(gitapi.Ask)
			w.after(time.Hour)
			w.recheckEnded("undo the changes to shop_web")
		})
	}
}

func TestRecheckLeavesAnImageRolledBack(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		s := api.Clone(w.Service(w.deployedApp().ID))
		s.RolledBackImages = []string{appImage("b")}
		w.Put(s)
		w.registry.push("b", nil)
		w.ask(gitapi.Ask)
		w.after(time.Hour)
		w.recheckEnded("was rolled back")
		w.push("b") // The commit is deployed, but the caller learns that the newest image does not run.
		w.after(time.Hour, "b")
		w.recheckEnded("was rolled back")
	})
}

func TestRecheckOutlivesTheLeader(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.deployedApp()
		w.push("b")
		w.depose()
		w.lead()
		w.after(11*time.Second, "b interrupted", "b")
		w.recheckEnded("")
	})
}

func TestAbandonedCommitGetsAFinalStatus(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.follow(w.Control)
		w.after(time.Second)
		w.depose()
		w.set(func() { w.head = "b" })
		w.lead()
		w.after(time.Minute, "a interrupted", "b")
		if !slices.ContainsFunc(w.statuses, func(s string) bool { return strings.HasPrefix(s, "t0ken a error ") }) {
			t.Errorf("statuses: %q", w.statuses)
		}
	})
}

func TestStatusNamesServicesThatAreDown(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.deployedApp()
		if got := w.status().Problems; len(got) > 0 {
			t.Errorf("problems: %+v", got)
		}
		w.Put(&api.Task{
			Meta: api.Meta{ID: "t1"}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node1",
			DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "exit 1"},
		})
		if got := gitapi.List(w.Control)[0].Problems; len(got) != 1 || got[0].State != api.ServiceDown {
			t.Errorf("problems: %+v", got)
		}
	})
}

func TestUnfetchedPathIsToleratedOnlyIfItWasNeverFetched(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		deploys := func(commit string, want bool) {
			t.Helper()
			w.set(func() { w.unfetched = []api.GitUnfetched{{Path: "theme"}} })
			w.push(commit)
			w.after(time.Minute, commit)
			if got := w.job.Unfetched; len(got) != 1 || got[0].Tolerated != want || w.status().Last.Unfetched != "theme" {
				t.Errorf("commit %s: got %+v, want tolerated=%v", commit, got, want)
			}
		}
		w.deployedShop()
		deploys("b", false)

		g, _ := w.View().GitStacks.One(store.ByName, "shop")
		g = api.Clone(g)
		g.Live = &api.GitDeployment{Commit: "b", State: api.GitDeployed, Tolerated: api.AllGitPaths}
		w.Put(g)
		deploys("c", true)
		deploys("d", true)

		w.set(func() { w.unfetched = nil })
		w.push("e")
		w.after(time.Minute, "e")
		deploys("f", false)
	})
}
