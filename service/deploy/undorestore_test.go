package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestReleaseBeforeRestore(t *testing.T) {
	left := api.Release{Number: 2, Type: api.ReleaseOfFiles}
	restore := api.Release{Number: 3, Type: api.ReleaseOfRestore, WithData: true}
	for name, c := range map[string]struct {
		history []api.Release
		want    uint64
	}{
		"the restore of a backup":  {[]api.Release{restore, left}, 2},
		"a rollback with data":     {[]api.Release{{Number: 3, Type: api.ReleaseOfRollback, WithData: true}, left}, 2},
		"a one-off command since":  {[]api.Release{{Number: 4, Type: api.ReleaseOfOneOff}, restore, left}, 2},
		"a deployment since":       {[]api.Release{{Number: 4, Type: api.ReleaseOfFiles}, restore, left}, 0},
		"a rollback without data":  {[]api.Release{{Number: 3, Type: api.ReleaseOfRollback}, left}, 0},
		"a preview with data":      {[]api.Release{{Number: 3, Type: api.ReleaseOfFiles, WithData: true}, left}, 0},
		"a restore of a new stack": {[]api.Release{restore}, 0},
	} {
		if got := releaseBeforeRestore(c.history); got != c.want {
			t.Errorf("%s: got release %d, want %d", name, got, c.want)
		}
	}
}

func TestUnaskedRollbackUndoesOnlyRecentWrites(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		point     api.PointStatus
		isRefused bool
	}{
		"no data":              {api.PointStatus{}, false},
		"a restore just now":   {api.PointStatus{ID: "p", Time: now.Add(-time.Minute)}, false},
		"a restore a week ago": {api.PointStatus{ID: "p", Time: now.AddDate(0, 0, -7)}, true},
	} {
		err := checkUnaskedUndo("shop", c.point, now)
		if (err != nil) != c.isRefused || err != nil && !strings.Contains(err.Error(), "--with-data=false") {
			t.Errorf("%s: got %v, want refused: %t", name, err, c.isRefused)
		}
	}
}
