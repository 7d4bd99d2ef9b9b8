package daemon

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// A system container that starts after another one has stopped must not look like the same running machine.
func TestContainersHaveTheirOwnBootIDs(t *testing.T) {
	testenv.Need(t, testenv.Root)
	own := thisMachine().Boot
	seen := map[string]bool{own: true}
	var last string
	for range 3 {
		err := netkit.InNewNetNS(func() error {
			last = thisMachine().Boot
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if seen[last] {
			t.Errorf("a new network namespace has the boot ID %q of an earlier one", last)
		}
		seen[last] = true
	}
	if again := thisMachine().Boot; again != own || own == "" {
		t.Errorf("the boot ID of this machine was %q, and is now %q", own, again)
	}
}
