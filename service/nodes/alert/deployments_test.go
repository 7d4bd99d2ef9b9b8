package alert

import (
	"testing"
	"time"

	"shoal/cluster/api"
)

func TestFailedDeployment(t *testing.T) {
	inWorld(t, func(w *world) {
		sequence := uint64(0)
		end := func(status api.DeploymentStatus) {
			sequence++
			status.ID, status.Stack, status.Phase, status.EndedAt = api.NewID(), "shop", api.DeploymentFinished, time.Now()
			w.Put(&api.StoredDeployment{Meta: api.Meta{ID: status.ID}, Status: status, Sequence: sequence})
		}
		end(api.DeploymentStatus{Result: api.ReleaseFailed}) // The user's command has reported this failure.
		w.expect(time.Minute)
		end(api.DeploymentStatus{Result: api.ReleaseFailed, FailedLater: true})
		w.expect(time.Minute, "+deployment shop")
		end(api.DeploymentStatus{Result: api.ReleaseSucceeded})
		w.expect(5*time.Minute, "-deployment shop")
	})
}
