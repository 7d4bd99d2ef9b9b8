package netkit

import (
	"os/exec"
	"testing"

	"github.com/google/nftables"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func TestVerifyReadsOnlyAfterChanges(t *testing.T) {
	testenv.Need(t, testenv.Root, testenv.Programs("nft"))
	comparisons := 0
	sets := func() []Set {
		comparisons++ // A comparison needs the elements, which the table does not keep.
		return []Set{{Name: "ports", Key: nftables.TypeInetService, Elements: Elements{}}}
	}
	table := NewTable(IPv4, "verified", zap.NewNop())
	set := func() {
		if err := table.Set(&Ruleset{Table: "verified", Sets: sets(), Again: sets}); err != nil {
			t.Fatal(err)
		}
	}
	set()
	t.Cleanup(func() { _ = table.Clear() })
	verify := func(situation string, wantCompared, wantRepaired bool) {
		t.Helper()
		before := comparisons
		repaired, err := table.Verify()
		if compared := comparisons > before; err != nil || compared != wantCompared || repaired != wantRepaired {
			t.Errorf("%s: compared %t, repaired %t, error %v; want %t, %t", situation, compared, repaired, err, wantCompared, wantRepaired)
		}
	}
	verify("after Set", true, false)
	verify("without a change", false, false)
	set()
	verify("after setting the same ruleset", false, false)

	if out, err := exec.Command("nft", "add element ip verified ports { 80 }").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	verify("after another program's change", true, true)
	verify("after the repair", true, false)
	verify("without another change", false, false)
}
