package testbed

import (
	"os"
	"sync"
	"testing"
)

// TestProcessStaysOnItsNetwork checks that the test process stays in its own network namespace while it opens
// netlink handles for a host. This matters because a testbed that is created at the same time puts its veth
// interface into the namespace of the process.
func TestProcessStaysOnItsNetwork(t *testing.T) {
	h := Start(t, 1, WithoutEngines()).Host(0)
	want, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 500 {
				handle, err := h.netlink()
				if err != nil {
					t.Error(err)
					return
				}
				handle.Close()
				if got, err := os.Readlink("/proc/self/ns/net"); err != nil || got != want {
					t.Errorf("the process is in %s (%v), want %s", got, err, want)
					return
				}
			}
		})
	}
	all.Wait()
}
