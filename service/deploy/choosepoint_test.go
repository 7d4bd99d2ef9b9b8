package deploy

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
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

func TestDefaultTargetAfterARollbackIsExplained(t *testing.T) {
	history := []api.Release{{Number: 13, RollbackTo: 5}, {Number: 12}}
	target := api.Rollback{To: api.Release{Number: 3}, DataRelease: 6}
	for release, advice := range map[uint64]string{12: "add --to 12", 5: "may be in a backup"} {
		text := explainTarget(history, target, []api.PointStatus{{Release: release}})
		for _, want := range []string{"from release 12 to 5", "release 3, which last ran as release 6", advice} {
			if !strings.Contains(text, want) {
				t.Errorf("%q does not contain %q", text, want)
			}
		}
	}
	history[0].ID = "d" + api.RevertSuffix
	if text := explainTarget(history, target, nil); text != "" {
		t.Errorf("after a revert: %s", text)
	}
}

func TestDataForAnEarlierRollbackIsNamed(t *testing.T) {
	const userChooses = "with the last release that had these services and good data (see 'shoal stack history')"
	once := []api.Release{{Number: 4, RollbackTo: 2}, {Number: 3}, {Number: 2}, {Number: 1}}
	twice := append([]api.Release{{Number: 6, RollbackTo: 2}, {Number: 5}}, once...)
	retried := append([]api.Release{{Number: 5, RollbackTo: 2}}, once...)
	for name, tt := range map[string]struct {
		history []api.Release
		points  []api.PointStatus
		want    string
	}{
		"after one rollback":       {once, []api.PointStatus{{Release: 3}, {Release: 2}}, "2"},
		"without a point":          {once, []api.PointStatus{{Release: 3}, {Release: 1}}, ""},
		"after two rollbacks":      {twice, []api.PointStatus{{Release: 4}, {Release: 2}}, userChooses},
		"after a retried rollback": {retried, []api.PointStatus{{Release: 4}, {Release: 2}}, userChooses},
		"without any point":        {twice, nil, ""},
	} {
		text := explainTarget(tt.history, api.Rollback{To: api.Release{Number: 1}, DataRelease: 1}, tt.points)
		_, advice, _ := strings.Cut(text, "roll back only the data, add --to ")
		if got, _, _ := strings.Cut(advice, "."); got != tt.want {
			t.Errorf("%s: the advice is %q, want %q: %s", name, got, tt.want, text)
		}
	}
}
