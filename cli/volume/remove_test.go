package volume

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestUndoNote(t *testing.T) {
	old := api.TrashEntry{Name: "old", Volume: "data", NodeID: "n1"}
	home := api.TrashEntry{Name: "home", Volume: "data", NodeID: "n1"}
	replica := api.TrashEntry{Name: "replica", Volume: "data", NodeID: "n2"}
	other := api.TrashEntry{Name: "other", Volume: "logs", NodeID: "n1"}
	for want, after := range map[string][]api.TrashEntry{
		"undelete home":       {old, home, replica, other},
		"undelete replica":    {old, replica},
		"nothing to undelete": {old, other},
	} {
		if got := undoNote(api.VolumeStatus{Name: "data", NodeID: "n1"}, []api.TrashEntry{old}, after); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
