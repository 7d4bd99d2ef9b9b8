//go:build linux

package overlay

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestBridges checks that the Docker engine's bridges are recognized by their standard names, and that
// bridges with custom names are recognized from the most recent list that the engine reported.
func TestBridges(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	for _, name := range []string{"docker0", "br-0123456789ab", "mine", "uplink"} {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = name
		b := &netlink.Bridge{LinkAttrs: attrs}
		if err := netlink.LinkAdd(b); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = netlink.LinkDel(b) })
	}
	o := New(zaptest.NewLogger(t))
	wants := func(want ...string) {
		t.Helper()
		got, err := o.bridges(t.Context())
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
	}
	wants("br-0123456789ab", "docker0")
	o.ask = func(context.Context) ([]string, error) { return []string{"mine", "not-there"}, nil }
	wants("br-0123456789ab", "docker0", "mine")
	o.ask = func(context.Context) ([]string, error) { return nil, errors.New("the engine is away") }
	wants("br-0123456789ab", "docker0", "mine")
}
