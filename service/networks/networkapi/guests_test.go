package networkapi_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// TestNameGuest checks that a node can set the names of only its own standalone containers.
func TestNameGuest(t *testing.T) {
	w := controltest.New(t)
	addr := netip.MustParsePrefix("10.0.1.9/24")
	for _, id := range []string{"n1", "n2"} {
		w.Put(&api.ContainerAttachment{Meta: api.Meta{ID: "of-" + id}, NodeID: id, NetworkID: "net", Addr: addr})
	}
	names := []string{"lodger", "db"}
	if err := networkapi.SetContainerNames(t.Context(), w.Control, "n1", "net", addr.Addr(), names); err != nil {
		t.Fatal(err)
	}
	if err := networkapi.SetContainerNames(t.Context(), w.Control, "n1", "other", addr.Addr(), []string{"thief"}); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string][]string{"of-n1": names, "of-n2": nil} {
		if g, _ := w.View().ContainerAttachments.Get(id); !slices.Equal(g.Names, want) {
			t.Errorf("%s is called %v, want %v", id, g.Names, want)
		}
	}
	for _, bad := range [][]string{{""}, {strings.Repeat("a", 256)}, make([]string, 33)} {
		if err := networkapi.SetContainerNames(t.Context(), w.Control, "n1", "net", addr.Addr(), bad); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%d names: %v", len(bad), err)
		}
	}
}
