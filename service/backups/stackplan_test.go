package backups

import (
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestRestoreNamesOneTimeForAVolume(t *testing.T) {
	saved := stacksWithData(t, "shop")
	d := Data{Name: "shop", At: second(16).Add(400 * time.Millisecond), IsEarlier: true}
	r := newRestorer(controltest.New(t))
	r.archive = &listArchive{}
	for at, want := range map[int]string{
		31: "volume shop is up to date, but was saved separately, so it may not match the rest of its stack",
		32: "volume shop has its data of 2027-01-05 14:00:17 UTC, because the backup could not save it",
	} {
		r.backup = backupOfSecond(at, d)
		r.backup.ID = moments.Moment{At: second(at)}.ID()
		p, err := planStack(saved, r.backup, api.RestoreRequest{Stack: "shop"}, false)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(p.notes, []string{want}) {
			t.Errorf("second %d: got the notes %q, want %q", at, p.notes, want)
		}
		if got := r.volumeRestore(d, "node1").Notice; got != "the backup of 2027-01-05 14:00:17 UTC" {
			t.Errorf("second %d: the volume gets the notice %q", at, got)
		}
	}
}
