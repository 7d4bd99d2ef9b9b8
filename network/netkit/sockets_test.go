//go:build linux

package netkit

import (
	"cmp"
	"net"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestSocketsOfOldKernels checks that the fallback for old kernels, which reads the kernel's lists of all
// sockets, gives the same results as querying the kernel directly.
func TestSocketsOfOldKernels(t *testing.T) {
	for _, at := range []string{"0.0.0.0:0", "127.0.0.53:0", "[::]:0", "[::1]:0"} {
		ln, err := net.Listen("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		c, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		pc, err := net.ListenPacket("udp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer pc.Close()
	}
	byInode := func(a, b socket) int { return cmp.Compare(a.inode, b.inode) }
	for protocol, kind := range socketKinds {
		answered, err := dumpSockets(kind)
		testenv.Need(t, testenv.Variant("a kernel with socket diagnostics", err == nil))
		read, err := readSockets(protocol, kind)
		if err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(answered, byInode)
		slices.SortFunc(read, byInode)
		if len(answered) < 4 || !slices.Equal(answered, read) {
			t.Errorf("%s: the kernel answers %v, and lists %v", protocol, answered, read)
		}
	}
}
