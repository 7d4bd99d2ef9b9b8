//go:build linux

package overlay

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestForwardRules runs the planned commands with the real iptables, and checks the rules after each command.
func TestForwardRules(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	if testing.Short() {
		t.Skip("runs iptables hundreds of times")
	}
	const (
		engine   = "iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER; "
		operator = "iptables -I DOCKER-USER -i eth0 -j DROP; "
		accept   = "-m comment --comment '" + comment + "' -j ACCEPT; "
	)
	accepts := []string{"FORWARD -o shl+ -j ACCEPT", "FORWARD -i shl+ -j ACCEPT"}
	jump, within, drop := []string{"FORWARD -j DOCKER-USER"}, []string{"FORWARD -i shl+ -o shl+ -j ACCEPT"}, []string{"DOCKER-USER -i eth0 -j DROP"}
	ownJumps := []string{"FORWARD -o shl+ -j DOCKER-USER", "FORWARD -i shl+ -j DOCKER-USER"}
	for name, tc := range map[string]struct {
		before string // shell commands that set up the initial firewall state
		first  bool   // if true, shoal's rules are installed before the setup commands run, on a host without a Docker engine
		want   []string
	}{
		"no engine":   {before: "true", want: accepts},
		"engine 28":   {before: engine, want: slices.Concat(jump, accepts)},
		"engine 20":   {before: engine + "iptables -A DOCKER-USER -j RETURN", want: slices.Concat(jump, accepts, []string{"DOCKER-USER -j RETURN"})},
		"a last rule": {before: engine + "iptables -A FORWARD -j DROP", want: slices.Concat(jump, accepts, []string{"FORWARD -j DROP"})},
		"operator":    {before: engine + operator, want: slices.Concat(within, jump, accepts, drop)},
		"upgrade": {
			before: engine + operator + "iptables -I DOCKER-USER -i shl+ " + accept + "iptables -I DOCKER-USER -o shl+ " + accept,
			want:   slices.Concat(within, jump, accepts, drop),
		},
		"jump appended later":   {before: engine + operator, first: true, want: slices.Concat(within, jump, accepts, drop)},
		"engine has not jumped": {before: "iptables -N DOCKER-USER; " + operator, want: slices.Concat(within, ownJumps, accepts, drop)},
		"engine has restarted": {
			before: "iptables -N DOCKER-USER; iptables -I FORWARD -i shl+ -o shl+ " + accept + "iptables -I FORWARD -j DOCKER-USER; " + operator,
			first:  true, want: slices.Concat(within, jump, accepts, drop),
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "nft flush ruleset")
			t.Cleanup(func() { run(t, "nft flush ruleset") })
			ifaces := []string{containerIfaces}
			if tc.first {
				if err := iptables.open(ctx, ifaces, nil); err != nil {
					t.Fatal(err)
				}
			}
			run(t, tc.before)
			listing := run(t, "iptables -S")
			accepted := strings.Contains(listing, ownRule("-i shl+", "ACCEPT"))
			for _, change := range forwardChanges(listing, ifaces) {
				if _, err := iptables.run(ctx, change...); err != nil {
					t.Fatal(err)
				}
				listing = run(t, "iptables -S")
				if accepted && !strings.Contains(listing, ownRule("-i shl+", "ACCEPT")) {
					t.Errorf("traffic is not accepted after %q", change)
				}
			}
			var got []string
			for line := range strings.Lines(strings.ReplaceAll(listing, ` -m comment --comment "`+comment+`"`, "")) {
				if rule, ok := strings.CutPrefix(strings.TrimSpace(line), "-A "); ok {
					got = append(got, rule)
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
			if again := forwardChanges(listing, ifaces); len(again) > 0 {
				t.Errorf("a second run changes %q", again)
			}
			if err := iptables.open(ctx, nil, nil); err != nil {
				t.Fatal(err)
			}
			if left := run(t, "iptables -S"); strings.Contains(left, comment) {
				t.Errorf("left behind:\n%s", left)
			}
		})
	}
}
