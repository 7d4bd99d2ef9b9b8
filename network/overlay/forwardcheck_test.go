package overlay

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

func TestIptablesRunsOnlyAfterChanges(t *testing.T) {
	testenv.Need(t, nettest.Namespace, testenv.Variant("iptables with the nftables backend", !usesLegacyIptables()))
	run(t, "nft flush ruleset")
	t.Cleanup(func() { run(t, "nft flush ruleset") })
	calls := countCalls(t, "iptables")
	o, needs := New(zap.NewNop()), forwardNeeds{}
	runsIptables := func() bool {
		t.Helper()
		before := calls()
		if err := o.keepForwardOpen(t.Context(), needs); err != nil {
			t.Fatal(err)
		}
		return calls() > before
	}
	// The first call adds the rules, and the second one sees that change.
	for call, want := range []bool{true, true, false} {
		if got := runsIptables(); got != want {
			t.Errorf("call %d ran iptables: %t, want %t", call+1, got, want)
		}
	}

	run(t, "iptables -F FORWARD")
	if !runsIptables() || !strings.Contains(run(t, "iptables -S"), ownRule("-i shl+", "ACCEPT")) {
		t.Error("the rules were not restored after another program had removed them")
	}

	runsIptables()
	needs.tunnel = true
	if !runsIptables() {
		t.Error("iptables did not run for a new tunnel")
	}
}

// countCalls puts a wrapper of a program first in PATH. It returns a function that counts the wrapper's calls.
func countCalls(t *testing.T, program string) func() int {
	path, err := exec.LookPath(program)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	record := filepath.Join(dir, "calls")
	script := "#!/bin/sh\necho >>" + record + "\nexec " + path + ` "$@"` + "\n"
	if err := os.WriteFile(filepath.Join(dir, program), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return func() int {
		lines, _ := os.ReadFile(record) // The file is missing before the first call.
		return len(lines)
	}
}
