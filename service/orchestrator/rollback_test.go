package orchestrator

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestRollbackHasItsLogins covers a failed update to an image from a different registry. The rollback must
// use the registry credentials of the previous image.
func TestRollbackHasItsLogins(t *testing.T) {
	for name, logins := range map[string]map[string]string{
		"by registry": {"old.example.com": "a", "new.example.com": "b"},
	} {
		inWorld(t, 1, func(w *world) {
			const v1, v2 = "old.example.com/web", "new.example.com/web"
			w.fate = func(_ *api.Task, image string) string {
				if image == v2 {
					return "crash 1s"
				}
				return ""
			}
			w.create(1, v1, updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionRollback}))
			w.wait(time.Second)
			w.change(v2)
			w.update(func(tx *store.Tx) error {
				s, _ := tx.Services.Get("web")
				s = api.Clone(s)
				s.RegistryAuth, s.RegistryAuths = secret.New("b"), secret.MapValues(logins, secret.New)
				return tx.Put(s)
			})
			w.wait(time.Minute)
			w.expectUpdate(swarm.UpdateStateRollbackCompleted, "")
			want, present := map[string]string{"new.example.com": "b"}, ""
			if logins != nil {
				want, present = logins, "a"
			}
			if s := w.service(); s.RegistryAuth.Reveal() != present || !maps.Equal(s.RegistryAuths, secret.MapValues(want, secret.New)) {
				t.Errorf("%s: credentials %q, all %v; want %q, %v", name, s.RegistryAuth, s.RegistryAuths, present, want)
			}
		})
	}
}

// changeInVain updates a service to a version that crashes.
func (w *world) changeInVain() {
	w.fate = func(_ *api.Task, image string) string {
		if image == "v2" {
			return "crash 1s"
		}
		return ""
	}
	w.create(1, "v1", updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionRollback}))
	w.wait(time.Second)
	w.change("v2")
}

// TestRollbackNamesRequesters checks that a rollback restores the previous spec with the permissions of the
// user who requested that spec. The log must name the user whose update failed.
func TestRollbackNamesRequesters(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		var logged []string
		w.depose()
		w.onRollback = func(_ *store.Tx, was, is *api.Service) error {
			logged = append(logged, was.Requester.Name+" "+is.Requester.Name)
			return nil
		}
		w.lead()
		w.changeInVain()
		w.update(func(tx *store.Tx) error {
			s, _ := tx.Services.Get("web")
			s = api.Clone(s)
			s.Requester, s.PreviousRequester = &api.Requester{Name: "ci", Scope: &api.Scope{Stack: "shop"}}, &api.Requester{Name: "root"}
			return tx.Put(s)
		})
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStateRollbackCompleted, "")
		if s := w.service(); s.Requester.Name != "root" || s.Scope() != nil || s.PreviousRequester.Scope == nil {
			t.Errorf("requested by %+v", s.Requester)
		}
		if len(logged) != 1 || logged[0] != "ci root" {
			t.Errorf("logged: %q", logged)
		}
	})
}

// TestNoRollbackWithoutRights checks that if a rollback is not permitted, the update stays paused and its
// status message gives the reason.
func TestNoRollbackWithoutRights(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.depose()
		w.mayReturn = func(*store.View, *api.Service) error { return errors.New("the host is taken") }
		w.lead()
		w.changeInVain()
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStatePaused, "rolling back is not possible: the host is taken")
	})
}

// TestRollbackContinuesWhenNodeReturns rolls an update back while a node that runs the new version is down. When the node
// returns, its task is replaced as part of the rollback: the service must not report that the update has completed.
func TestRollbackContinuesWhenNodeReturns(t *testing.T) {
	for name, options := range map[string][]option{"task resumes": nil, "task stays": {stay("true")}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(w *world) {
				for _, id := range []string{"n1", "n2", "n3"} {
					w.setNode(id, func(n *api.Node) { n.Features = api.Features() })
				}
				w.fate = func(task *api.Task, image string) string {
					if image == "v2" && task.NodeID == "n3" {
						return "crash 30s"
					}
					return ""
				}
				config := swarm.UpdateConfig{Monitor: time.Minute, FailureAction: swarm.UpdateFailureActionRollback}
				w.create(0, "v1", append(options, everywhere, updating(config))...)
				w.wait(2 * time.Minute)
				w.change("v2")
				w.wait(10 * time.Second)
				w.nodeDown("n1", false)
				w.wait(5 * time.Minute)
				w.expectUpdate(swarm.UpdateStateRollbackCompleted, "update rolled back")

				w.nodeBack("n1")
				w.wait(5 * time.Minute)
				w.expectUpdate(swarm.UpdateStateRollbackCompleted, "update rolled back")
				if message := w.service().UpdateStatus.Message; strings.Contains(message, "node is back") {
					t.Errorf("the status still waits for the node: %s", message)
				}
				if old := w.tasks(func(t *api.Task) bool { return isRunning(t) && t.Revision == "web-1" }); len(old) != 3 {
					t.Errorf("%d tasks run the previous version, want 3%s", len(old), w.dump())
				}
				w.expectQuiet()
			})
		})
	}
}
