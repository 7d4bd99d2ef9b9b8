package deploy

import (
	"strings"
	"testing"

	"shoal/cluster/api"
)

func TestChoosePoint(t *testing.T) {
	points := []api.PointStatus{{ID: "after", Release: 2}, {ID: "before", Release: 2}, {ID: "other", Release: 1}}
	for id, want := range map[string]string{"": "after", "before": "before", "other": "", "unknown": ""} {
		got, err := choosePoint("shop", api.Rollback{DataRelease: 2}, points, id)
		namesOlder := strings.Contains(strings.Join(got.Warnings, " "), "--to 2 --from-point before")
		if got.ID != want || (err != nil) != (want == "") || namesOlder != (id == "") {
			t.Errorf("%q: got %+v: %v", id, got, err)
		}
	}
}

func TestPointOfACommandNamesItsRelease(t *testing.T) {
	text := commandPointNotice("shop", &api.PointStatus{ID: "p1", Release: 7}).Text
	if !strings.Contains(text, "rollback --to 7 --with-data --from-point p1 shop") {
		t.Error(text)
	}
}
