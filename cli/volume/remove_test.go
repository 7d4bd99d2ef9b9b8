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

func TestIsInUse(t *testing.T) {
	for _, c := range []struct {
		status api.VolumeStatus
		want   bool
	}{
		{api.VolumeStatus{Problem: "any text", ProblemReason: &api.Reason{Code: api.ReasonVolumeInUse}}, true},
		{api.VolumeStatus{Problem: "node h1: delete volume data: volume data is in use by container web.1"}, true},
		{api.VolumeStatus{Problem: "node h1: delete volume data: read-only file system"}, false},
	} {
		if got := isInUse(&c.status); got != c.want {
			t.Errorf("problem %q: got %v, want %v", c.status.Problem, got, c.want)
		}
	}
}
