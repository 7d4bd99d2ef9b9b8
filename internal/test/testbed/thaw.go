package testbed

import (
	"os"
	"path/filepath"
	"time"
)

// thawing keeps unfreezing the containers below the matching cgroups, until stop is called. With cgroup v1, a
// frozen process does not exit when it is killed, and the process that would have unfrozen it is killed too.
func thawing(pattern string) (stop func()) {
	const every = 200 * time.Millisecond // the kill signals have been sent by then, so no unfrozen process keeps running
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-done:
				return
			case <-time.After(every):
			}
			files, _ := filepath.Glob(filepath.Join("/sys/fs/cgroup/freezer", pattern, "*", "freezer.state"))
			for _, file := range files {
				_ = os.WriteFile(file, []byte("THAWED"), 0) // the cgroup may be gone
			}
		}
	}()
	return func() { close(done); <-ended }
}
