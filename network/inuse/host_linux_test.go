package inuse

import (
	"context"
	"errors"
	"os/exec"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

func TestMain(m *testing.M) { nettest.Main(m) }

// TestHostRanges checks which IP ranges count as used by the host. Interfaces that are down, routes in other
// routing tables and the engine's networks count. The cluster's own interfaces and routes do not.
func TestHostRanges(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	ns := nettest.NewNS(t)
	ns.Must(func() error {
		for _, command := range []string{
			"ip link set lo up",
			"ip link add lan type veth peer name far", "ip addr add 10.3.0.7/16 dev lan", "ip link set lan up", "ip link set far up",
			"ip link add asleep type bridge", "ip addr add 10.4.0.1/24 dev asleep",
			"ip route add default via 10.3.0.1", "ip route add 10.5.0.0/24 via 10.3.0.1", "ip route add 10.6.0.0/24 via 10.3.0.1 table 52",
			"ip route add 10.7.0.0/24 via 10.3.0.1 proto 83", "ip route add blackhole 10.8.0.0/24",
			"ip link add shlx type veth peer name shpx", "ip addr add 10.9.0.1/24 dev shlx", "ip link set shlx up",
		} {
			if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
				return errors.New(command + ": " + string(out))
			}
		}
		engine := func(context.Context) ([]api.Range, error) {
			return []api.Range{inUse(api.RangeContainers, "172.17.0.0/16")}, nil
		}
		got, err := Find(t.Context(), engine)
		if err != nil {
			return err
		}
		var prefixes []string
		for _, r := range got {
			prefixes = append(prefixes, r.Prefix.String())
		}
		if want := []string{"10.3.0.0/16", "10.4.0.0/24", "10.5.0.0/24", "10.6.0.0/24", "172.17.0.0/16"}; !slices.Equal(prefixes, want) {
			t.Errorf("%v, want %v", got, want)
		}
		return nil
	})
}

// TestWatcherKeepsWhatAnEngineSaid checks that the subnets of the engine's networks still count as used while
// the engine is down.
func TestWatcherKeepsWhatAnEngineSaid(t *testing.T) {
	var away error
	w := New(func(context.Context) ([]api.Range, error) {
		return []api.Range{inUse(api.RangeContainers, "172.31.0.0/16")}, away
	}, zaptest.NewLogger(t))
	has := func() bool {
		return slices.ContainsFunc(w.Ranges(), func(r api.Range) bool { return r.Prefix.String() == "172.31.0.0/16" })
	}
	w.check(t.Context(), true)
	select {
	case <-w.Changed:
	case <-time.After(time.Minute):
		t.Fatal("nothing is told")
	}
	away = errors.New("away")
	w.check(t.Context(), false)
	if !has() {
		t.Errorf("forgotten: %v", w.Ranges())
	}
}
