package testbed

import (
	"os"
	"sync"
	"testing"
)

// TestProcessStaysOnItsNetwork opens netlink handles of a host, and watches the namespace of the process
// meanwhile. A bed that is created at the same time puts its cable into that namespace.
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
