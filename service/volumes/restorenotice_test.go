package volumes

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRestoreKeepsTheTimeOfTheMoment(t *testing.T) {
	op := &api.VolumeOperation{Restoration: "restore1", Notice: "the backup of 2027-01-10 04:18:17 UTC"}
	lastChange := api.VolumeSnapshot{At: time.Date(2027, 1, 10, 4, 14, 6, 0, time.UTC)}
	if got, want := restoreNotice(op, lastChange, "a file"), op.Notice+api.PartialRestore+"a file"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
