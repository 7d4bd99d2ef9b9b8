package releaseapi_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// failAndRevert makes two releases: a failed deployment with some changes, and a revert that returns only web to an image.
func (w *world) failAndRevert(image string, changes func()) {
	w.T.Helper()
	d := w.begin(api.DeploymentStatus{})
	w.set("web", controltest.Image("web:broken"))
	changes()
	target, _ := releases.RevertTarget(w.View(), "shop", d.Status.ID)
	w.end(d, api.ReleaseEnding{Result: failed, RevertTo: target})
	w.set("web", controltest.Image(image))
	w.end(d, api.ReleaseEnding{Result: api.ReleaseRolledBack})
}

func TestAnAdoptedVolumeIsNothingToRollBack(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:1")
	w.deployImage(ok, "web:2")
	w.set("web", func(s *swarm.ServiceSpec) { *s = api.WithMounts(*s, []mount.Mount{api.ImageVolumeMount(s, "/data")}) })
	w.wantRollback(0, 1)
}

func TestDefaultTargetWithData(t *testing.T) {
	fail := func(w *world) { w.failAndRevert("web:2", func() {}) }
	refuse := (*world).refuse
	aDayLater := func(w *world) { w.now = w.now.Add(24 * time.Hour) }
	succeed := func(w *world) { w.deployImage(ok, "web:3") }
	rollBack := func(w *world) { w.wantRollback(0, 2) }
	takenBack := func(w *world) {
		w.deploy(api.ReleaseRolledBack, func() {
			w.set("web", controltest.Image("web:broken"))
			w.takeBack()
		})
	}
	takenBackAfterJob := func(w *world) {
		w.deploy(api.ReleaseRolledBack, func() {
			w.set("migrate", func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}} })
			w.set("web", controltest.Image("web:broken"))
			w.takeBack()
		})
	}
	keepDatabase := func(w *world) { w.failAndRevert("web:2", func() { w.set("db") }) }
	byHand := func(w *world) { w.set("web", controltest.Image("web:3")) }
	type steps []func(*world)
	for name, c := range map[string]struct {
		then steps // The steps follow the successful releases 1 and 2.
		want string
	}{
		"a success":                       {nil, "code 1, data 1"},
		"a refusal":                       {steps{refuse}, "code 2, data 2"},
		"a change without a release yet":  {steps{byHand}, "code 2, data 2"},
		"failed fixes":                    {steps{fail, fail, refuse}, "code 2, data 2"},
		"fixes that the cluster undoes":   {steps{takenBack, takenBack}, "code 2, data 2"},
		"a rollback between the fixes":    {steps{fail, rollBack, fail}, "code 2, data 2"},
		"a rollback after a failure":      {steps{takenBack, rollBack}, "code 2, data 2"},
		"a failure on the next day":       {steps{fail, aDayLater, fail}, "code 2, data 2, ambiguous"},
		"a refusal on the next day":       {steps{fail, aDayLater, refuse}, "code 2, data 2, ambiguous"},
		"a success after a revert":        {steps{fail, succeed}, "code 2, data 4"},
		"a success after a completed job": {steps{takenBackAfterJob, succeed}, "code 2, data 3"},
		"a revert that kept a service":    {steps{keepDatabase, succeed}, "code 4, data 4"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.deployImage(ok, "web:1")
			w.deployImage(ok, "web:2")
			for _, step := range c.then {
				step(w)
			}
			plan, err := releaseapi.PlanDataRollback(t.Context(), w.Control, "shop")
			got := fmt.Sprintf("code %d, data %d", plan.To.Number, plan.DataRelease)
			if plan.IsAmbiguous {
				got += ", ambiguous"
			}
			if err != nil || got != c.want {
				t.Errorf("%s (%v), want %s: %q", got, err, c.want, w.history())
			}
		})
	}
}

func TestTargetOutlastsTheLimitOfTheHistory(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:1")
	w.Put(&api.RestorePoint{Meta: api.Meta{ID: "p"}, Stack: "shop", Release: 1, Deployment: "first failure"})
	for range 8 {
		w.failAndRevert("web:1", func() {})
		w.deployImage(failed, "web:3")
		_, err := w.rollBack(0)
		w.must(err)
	}
	plan, err := releaseapi.PlanDataRollback(t.Context(), w.Control, "shop")
	if err != nil || plan.To.Number != 1 || plan.DataRelease != 1 || len(w.history()) != 20 {
		t.Errorf("code %d, data %d (%v): %q", plan.To.Number, plan.DataRelease, err, w.history())
	}
}

func TestRollbackUndoesARestore(t *testing.T) {
	withData := func(status api.DeploymentStatus) func(*world) {
		return func(w *world) {
			d := w.begin(status)
			w.Put(&api.Volume{Meta: api.Meta{ID: "v"}, Name: "shop_data", RestoredBy: d.Status.ID})
			w.end(d, api.ReleaseEnding{Result: ok})
		}
	}
	restore := withData(api.DeploymentStatus{Backup: "b"})
	run := func(w *world) {
		d := w.begin(api.DeploymentStatus{Source: api.SourceOneOff})
		w.set("db")
		w.end(d, api.ReleaseEnding{Result: ok})
	}
	type steps []func(*world)
	for name, c := range map[string]struct {
		then steps // The steps follow the successful releases 1 and 2.
		want bool
	}{
		"the restore of a backup": {steps{restore}, true},
		"a rollback with data":    {steps{withData(api.DeploymentStatus{RollbackTo: 1})}, true},
		"a one-off command since": {steps{restore, run}, true},
		"a deployment since":      {steps{restore, func(w *world) { w.deployImage(ok, "web:3") }}, false},
		"a rollback without data": {steps{func(w *world) { w.wantRollback(1, 1) }}, false},
		"a preview with data":     {steps{withData(api.DeploymentStatus{})}, false},
	} {
		w := newWorld(t)
		w.deployImage(ok, "web:1")
		w.deployImage(ok, "web:2")
		for _, step := range c.then {
			step(w)
		}
		if plan, err := releaseapi.PlanRollback(t.Context(), w.Control, "shop", 2); err != nil || plan.UndoesRestore != c.want {
			t.Errorf("%s: got %t (%v): %q", name, plan.UndoesRestore, err, w.history())
		}
	}
}
