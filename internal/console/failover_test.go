package console

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestFailoverOffer(t *testing.T) {
	f := newShopFixture(t)
	f.answers["/shoal/overview"] = api.Overview{
		Services: []api.ServiceOverview{{Name: "shop_db", Stack: "shop"}},
		Nodes:    []api.NodeOverview{{Name: "h1", Condition: api.Failing}},
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	copies := []api.CopyStatus{{Node: "h2", At: at}, {Node: "h3", At: at, Down: true}, {Node: "h4"}}
	f.answers["/shoal/volumes"] = []api.VolumeStatus{
		{Name: "external", Node: "h1", State: "down", Services: []string{"shop_db"}, Copies: copies},
		{Name: "unreplicated", Stack: "shop", Node: "h1", State: "down", FullBackupAt: at.Add(-time.Hour)},
		{Name: "available", Stack: "shop", Node: "h5", State: "ready", Copies: copies},
	}
	for _, path := range []string{"", "stacks/shop"} {
		page := f.open(path, "", "<b>h2</b> loses everything written after 2026-01-02 03:04:05 UTC")
		if n := strings.Count(page, `action="do/fail-over"`); n != 1 {
			t.Errorf("page %q offers %d failovers, want 1", path, n)
		}
	}
	f.answers["/shoal/rights"] = api.Rights{Allowed: []string{"read service"}}
	if page := f.open("stacks/shop", "", "requires the admin role", "2026-01-02 02:04 UTC"); strings.Contains(page, "do/fail-over") {
		t.Error("a viewer gets the button")
	}
}
