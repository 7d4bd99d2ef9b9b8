package mountcheck

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
)

func TestHungPaths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stuck atomic.Int32
		var unmounted atomic.Bool
		serverIsBack := make(chan struct{})
		c := New(func(path string) {
			if path != "/local" && !unmounted.Load() {
				stuck.Add(1)
				<-serverIsBack
			}
		})
		start := time.Now()
		for range 100 {
			if err := c.Check("/local", "/a", "/b"); !errdefs.IsUnavailable(err) || err.Error() != "the file system at /a does not respond" {
				t.Fatal(err)
			}
		}
		if time.Since(start) != timeout || stuck.Load() != 2 || !slices.Equal(c.Hung(), []string{"/a", "/b"}) {
			t.Errorf("after %s, %d calls are stuck on %v", time.Since(start), stuck.Load(), c.Hung())
		}

		unmounted.Store(true)
		c.mountsOf = func(string) string { return "another file system" }
		if err := c.Check("/a"); err != nil {
			t.Errorf("after a lazy unmount: %v", err)
		}
		<-c.Changed
		close(serverIsBack)
		synctest.Wait() // Both stuck reads notify Changed, in any order.
		<-c.Changed
		if hung := c.Hung(); hung != nil {
			t.Errorf("%v still hang", hung)
		}
	})
}
