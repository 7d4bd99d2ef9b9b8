package login

import (
	"slices"
	"testing"
)

func TestOtherHosts(t *testing.T) {
	for host, want := range map[string][]string{
		"tcp://192.0.2.1:2376":           {"tcp://192.0.2.2:2376", "tcp://[2001:db8::1]:2376"},
		"ssh://ann@192.0.2.2/run/s.sock": {"ssh://ann@192.0.2.1/run/s.sock", "ssh://ann@[2001:db8::1]/run/s.sock"},
	} {
		l := &Login{Dir: t.TempDir(), Host: host}
		if !l.NeedsManagers() || l.OtherHosts() != nil {
			t.Error("a new login has managers")
		}
		if err := l.StoreManagers("", []string{"192.0.2.1", "192.0.2.2", "2001:db8::1", "-oProxyCommand=x"}); err != nil {
			t.Fatal(err)
		}
		if got := l.OtherHosts(); !slices.Equal(got, want) || l.NeedsManagers() {
			t.Errorf("%s: the other hosts are %q", host, got)
		}
	}
}
