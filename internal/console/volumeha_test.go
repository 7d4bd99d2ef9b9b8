package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func newHAFixture(t *testing.T, state string) *shopFixture {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	volume := api.VolumeStatus{
		Name: "data", Stack: "shop", Node: "h1", State: state, HA: true, WantedCopies: 2, CopyEvery: api.HACopyEvery,
		Copies: []api.CopyStatus{
			{Node: "h2", At: at},
			{Node: "h3", At: at, Lag: 2100 * time.Millisecond},
			{Node: "h4", At: at, Down: true},
			{Node: "h5"},
		},
	}
	f := newShopFixture(t)
	f.answers["/nodes"] = []any{}
	f.answers["/shoal/volumes"] = []api.VolumeStatus{volume}
	f.answers["/shoal/volumes/data"] = volume
	return f
}

func TestHAVolumeShowsItsLag(t *testing.T) {
	f := newHAFixture(t, "ready")
	for _, path := range []string{"stacks/shop", "volumes/data?wait"} {
		if n := strings.Count(f.open(path, "", "2.1s behind", "copying"), "in sync"); n != 1 {
			t.Errorf("page %q shows %d replicas in sync, want 1", path, n)
		}
	}
}

func TestHAFailoverStatesTheLargestLoss(t *testing.T) {
	f := newHAFixture(t, "down")
	page := f.open("stacks/shop", "", "<b>h2</b> loses at most what was written after 2026-01-02 03:04:05 UTC")
	if strings.Contains(page, "in sync") {
		t.Error("a replica is in sync with a node that is down")
	}
	f.open("do/fail-over", "volume=data&node=h2", "2026-01-02 03:04:05 UTC", "may be a few seconds newer")
}

func TestHAVolumeGetsNoInterval(t *testing.T) {
	f := newHAFixture(t, "ready")
	if page := f.open("volumes/data?wait", "", `name="copies" min="2"`); strings.Contains(page, "Replicate every") {
		t.Error("the form asks for an interval")
	}
	page := f.open("do/replicate-volume", "volume=data&copies=3", "2 → 3", "replicated continuously")
	f.open("do/replicate-volume", hiddenFields(page))
	if sent := fmt.Sprint(f.writes); !strings.Contains(sent, `{"shoal.copies":"3"}`) {
		t.Errorf("the console has sent %s", sent)
	}
}
