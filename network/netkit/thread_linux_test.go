package netkit

import (
	"os"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestNamespaceStays checks that the network namespace of the process does not change. Some goroutines start
// on the main thread, whose namespace counts as the namespace of the process.
func TestNamespaceStays(t *testing.T) {
	testenv.Need(t, testenv.Root)
	const own = "/proc/self/ns/net"
	before, err := os.Readlink(own)
	if err != nil {
		t.Fatal(err)
	}
	for range 200 {
		if err := InNewNetNS(func() error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if after, err := os.Readlink(own); err != nil || after != before {
		t.Errorf("the process was in %s, and is in %s: %v", before, after, err)
	}
}
