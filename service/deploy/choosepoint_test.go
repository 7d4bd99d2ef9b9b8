package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

func TestChoosePoint(t *testing.T) {
	points := []api.PointStatus{{ID: "after", Release: 2}, {ID: "before", Release: 2}, {ID: "other", Release: 1}}
	for id, want := range map[string]string{"": "after", "before": "before", "other": "", "unknown": ""} {
		got, err := choosePoint("shop", api.Rollback{DataRelease: 2}, points, nil, id)
		namesOlder := strings.Contains(strings.Join(got.Warnings, " "), "--to 2 --from-point before")
		if got.ID != want || (err != nil) != (want == "") || namesOlder != (id == "") {
			t.Errorf("%q: got %+v: %v", id, got, err)
		}
	}
}

func TestPointOfACommandNamesItsRelease(t *testing.T) {
	text := events.PointSaved("shop", api.PointRequest{Purpose: api.PointForOneOff}, &api.PointStatus{ID: "p1", Release: 7}).Text
	if !strings.Contains(text, "rollback --to 7 --with-data --from-point p1 shop") {
		t.Error(text)
	}
}

func TestUnclearTargetListsThePoints(t *testing.T) {
	history := []api.Release{
		{Number: 4, Type: api.ReleaseOfRollback, RollbackTo: 1},
		{Number: 3, Result: api.ReleaseFailed},
		{Number: 2, Type: api.ReleaseOfOneOff},
		{Number: 1},
	}
	noon := time.Date(2027, 1, 2, 12, 0, 0, 0, time.Local)
	points := []api.PointStatus{{Release: 3, Time: noon}, {Release: 1, Time: noon}, {ID: "older", Release: 1, Time: noon}}
	when := "the data of " + noon.Format(pointTime)
	list := ", and nothing was changed. Repeat the command with one of these:\n" +
		"  --to 3: " + when + ", before release 4 (rollback to 1)\n" +
		"  --to 1: " + when + ", before release 3 (failed)\n" +
		"  --to 1 --from-point older: " + when + ", before release 3 (failed)"
	for why, target := range map[string]api.Rollback{
		"the history of stack shop does not show which data you want": {DataRelease: 1, IsAmbiguous: true},
		"release 4 of stack shop has no restore point":                {DataRelease: 4},
	} {
		if _, err := choosePoint("shop", target, points, history, ""); err == nil || err.Error() != why+list {
			t.Errorf("got %v\nwant %s", err, why+list)
		}
	}
}
