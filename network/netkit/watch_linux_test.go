package netkit

import (
	"encoding/binary"
	"os"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// TestForeign checks how changes by other programs are told apart from shoal's own changes. In a PID
// namespace, the thread ID that the kernel reports for a shoal thread is unknown to shoal, and an ID that
// shoal knows may belong to another program.
func TestForeign(t *testing.T) {
	for _, c := range []struct {
		name   string
		thread int
		want   bool
	}{
		{"shoal", 1 << 23, false},
		{"nft", os.Getpid(), true},
	} {
		ae := netlink.NewAttributeEncoder()
		ae.ByteOrder = binary.BigEndian
		ae.Uint32(unix.NFTA_GEN_PROC_PID, uint32(c.thread))
		ae.String(unix.NFTA_GEN_PROC_NAME, c.name)
		attrs, err := ae.Encode()
		if err != nil {
			t.Fatal(err)
		}
		change := netlink.Message{Header: netlink.Header{Type: newGen}, Data: append(make([]byte, 4), attrs...)}
		if got := foreign([]netlink.Message{change}, "shoal"); got != c.want {
			t.Errorf("change by %s: foreign = %t, want %t", c.name, got, c.want)
		}
	}
}
