package cluster

import (
	"strings"
	"testing"
	"time"
)

// TestRestore restores a manager from the same saved state several times. Each restore must form a separate
// Raft group, with log indexes higher than any that the lost managers may have used.
func TestRestore(t *testing.T) {
	lost := startMember(t, singleConfig(t.TempDir(), Bootstrap))
	lost.waitLeader(t)
	lost.mustApply(t, "a")
	lost.mustApply(t, "b")
	state, err := lost.machine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	saved := lost.Stats().AppliedIndex
	lost.mustApply(t, "c")
	lost.stop(t)

	var last Epoch
	for i := range 2 {
		dir := t.TempDir()
		cfg := singleConfig(dir, Recover)
		if err := Restore(cfg.Dir, cfg.Key, saved, time.Now().Add(time.Duration(i)*time.Minute), state); err != nil {
			t.Fatal(err)
		}
		m := startMember(t, cfg)
		m.waitLeader(t)
		m.mustApply(t, "d")
		if got := strings.Join(m.machine.all(), " "); got != "a b d" {
			t.Errorf("restored %q", got)
		}
		s := m.Stats() // Raft may count an entry as applied only after Apply has returned, so the test checks the commit index.
		if EpochOf(s.Term) <= last || s.CommitIndex <= saved+restoredGap {
			t.Errorf("%+v, after entry %d and epoch %d", s, saved, last)
		}
		last = EpochOf(s.Term)
		m.stop(t)
		m = startMember(t, singleConfig(dir, Restart))
		m.waitLeader(t)
		m.mustApply(t, "e")
		m.stop(t)
	}
}
