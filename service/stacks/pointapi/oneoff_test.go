package pointapi

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// makeForCommand returns the ID of the point of a one-off command, which the node has stored.
func (w *world) makeForCommand() string {
	w.t.Helper()
	r, err := Make(w.t.Context(), w.Control, "shop", api.PointRequest{Policy: api.PointsAuto, Purpose: api.PointForOneOff})
	if err != nil || r.Point == nil {
		w.t.Fatalf("got %+v: %v", r, err)
	}
	w.held = append(w.held, api.NodePoint{ID: r.Point.ID, Volume: "shop_data", Snapshot: "1"})
	if err := edit(w.t.Context(), w.Control, r.Point.ID, func(p *api.RestorePoint) { p.State = api.PointComplete }); err != nil {
		w.t.Fatal(err)
	}
	return r.Point.ID
}

func TestCommandsShareAPointThatEvictsNoOther(t *testing.T) {
	w := newWorld(t)
	w.point(1)
	for release := uint64(2); release <= api.KeptPoints; release++ {
		w.release(release, api.ReleaseSucceeded)
		w.point(release)
	}
	first := w.makeForCommand()
	if w.makeForCommand() != first {
		t.Error("the second command has its own point")
	}
	w.wantSurplus()
	w.Now = func() time.Time { return time.Now().Add(adoptWithin) }
	second := w.makeForCommand()
	w.makeForCommand()
	w.wantSurplus()
	w.makeForCommand()
	w.wantSurplus(second)
}

func TestDeploymentAdoptsThePointOfACommand(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){
		"adopted":  func(*world) {},
		"too old":  func(w *world) { w.Now = func() time.Time { return time.Now().Add(adoptWithin) } },
		"was lost": func(w *world) { w.held = nil },
	} {
		w := newWorld(t)
		id := w.makeForCommand()
		meanwhile(w)
		made := w.make(api.PointsAuto).Point
		release := api.Release{ID: "d", Number: 2, Result: api.ReleaseSucceeded}
		w.Put(&api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Release: release})
		got, _ := w.View().RestorePoints.Get(made.ID)
		if (got.ID == id) != (name == "adopted") || belongsToCommand(w.View(), got) || got.Deployment != "d" {
			t.Errorf("%s: the deployment has the point %+v", name, got)
		}
	}
}

func TestRepeatedDeploymentAdoptsThePointAgain(t *testing.T) {
	w := newWorld(t)
	id := w.makeForCommand()
	w.make(api.PointsAuto)
	if err := edit(t.Context(), w.Control, id, func(p *api.RestorePoint) { p.Deployment = "ended" }); err != nil {
		t.Fatal(err)
	}
	if got := w.make(api.PointsAuto).Point; got.ID != id {
		t.Errorf("the second attempt has the point %+v", got)
	}
}

func TestPointOfACommandOutlivesALateDeployment(t *testing.T) {
	w := newWorld(t)
	id := w.makeForCommand()
	w.held = append(w.held, api.NodePoint{ID: w.point(1).ID, Volume: "shop_data"})
	w.wantSurplus()
	if all, err := List(t.Context(), w.Control, "shop"); err != nil || len(all) != 2 || all[1].ID != id {
		t.Errorf("got the points %+v: %v", all, err)
	}
	for release := uint64(2); release <= api.KeptPoints; release++ {
		w.release(release, api.ReleaseSucceeded)
		w.point(release)
	}
	w.wantSurplus(id)
}
