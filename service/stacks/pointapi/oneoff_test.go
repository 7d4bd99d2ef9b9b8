package pointapi

import (
	"testing"
	"time"

	"shoal/cluster/api"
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
	w.makeForCommand()
	w.wantSurplus(first)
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
		got, _ := w.View().RestorePoints.Get(made.ID)
		if (got.ID == id) != (name == "adopted") || got.OneOff || got.Deployment != "d" {
			t.Errorf("%s: the deployment has the point %+v", name, got)
		}
	}
}
