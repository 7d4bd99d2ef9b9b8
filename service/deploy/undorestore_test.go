package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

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
