package testbed

import (
	"os"
	"path/filepath"
	"time"
)

// thawing lets frozen containers below some cgroups go on, until stop is called. With version 1 of cgroups,
// a frozen process does not end when it is killed, and what would have thawed it is killed, too.
func thawing(pattern string) (stop func()) {
	const every = 200 * time.Millisecond // the signals are sent by then, so nothing runs again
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
