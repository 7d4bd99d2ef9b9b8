package orchestrator

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestFailedRevisionIsRemembered(t *testing.T) {
	for _, action := range []string{swarm.UpdateFailureActionPause, swarm.UpdateFailureActionRollback} {
		inWorld(t, 1, func(w *world) {
			w.fate = func(_ *api.Task, image string) string { return map[string]string{"bad": "crash 1s"}[image] }
			w.create(1, "v1", updating(swarm.UpdateConfig{Parallelism: 1, Monitor: 5 * time.Second, FailureAction: action}))
			w.wait(time.Minute)
			for _, image := range []string{"bad", "v3"} {
				w.change(image)
				w.wait(time.Minute)
				if got := w.service().FailedRevisions; !slices.Equal(got, []string{"web-2"}) {
					t.Errorf("%s, after the update to %s: the failed revisions are %v", action, image, got)
				}
			}
		})
	}
}
