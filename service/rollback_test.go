package service

import (
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/secret"
)

// TestRollbackHasItsLogins: a failed update to an image of another registry returns to the earlier
// image with the credentials for it, also if an earlier release stored them.
func TestRollbackHasItsLogins(t *testing.T) {
	for name, logins := range map[string]map[string]string{
		"by registry": {"old.example.com": "a", "new.example.com": "b"}, "of an earlier release": nil,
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

// TestRollbackNamesRequesters: the earlier spec comes back with the rights of whoever asked for it, and the
// log gets the name of the one whose update failed.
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

// TestNoRollbackWithoutRights: the update stays paused and says why.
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
