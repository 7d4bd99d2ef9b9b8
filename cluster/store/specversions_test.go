package store

import (
	"bytes"
	"strconv"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestSameSpecSince compares the store's answer for every version with the history of a service. The writes carry no
// hint of what they change, like those of release 0.4.0.
func TestSameSpecSince(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := New()
		next := api.Service{Meta: api.Meta{ID: "web"}, Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}}
		var first uint64 // first is the oldest version that an update may be based on.
		steps := rapid.SliceOfN(rapid.SampledFrom([]string{"status", "status", "spec", "revision", "snapshot"}), 1, 12).Draw(rt, "steps")
		for i, step := range steps {
			switch step {
			case "spec": // The spec alternates, because a spec that has returned has also changed.
				next.Spec.TaskTemplate.ForceUpdate ^= 1
			case "revision":
				next.Revision = strconv.Itoa(i)
			default:
				next.UpdateStatus = &swarm.UpdateStatus{Message: strconv.Itoa(i)}
			}
			if err := s.Update(t.Context(), func(tx *Tx) error { return tx.Put(api.Clone(&next)) }); err != nil {
				rt.Fatal(err)
			}
			if step == "snapshot" {
				restoreOwnSnapshot(t, s)
			}
			stored, _ := s.View().Services.Get("web")
			if i == 0 || step != "status" {
				first = stored.Version
			}
			for version := range stored.Version + 2 {
				want := first <= version && version <= stored.Version
				if got := s.SameSpecSince(stored, version); got != want {
					rt.Fatalf("version %d of %d: %v, want %v", version, stored.Version, got, want)
				}
			}
		}
	})
}

func restoreOwnSnapshot(t *testing.T, s *Store) {
	var snapshot bytes.Buffer
	if _, err := s.View().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if err := s.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
}
