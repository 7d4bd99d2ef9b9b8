package netkit

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// OnOwnThread calls fn on a dedicated OS thread that exits afterwards, so fn may join other namespaces.
// Sockets and files that fn opens stay in those namespaces.
func OnOwnThread(fn func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() {
			// Never use the main thread: it never exits, and /proc reports its namespaces as the namespaces
			// of the process. Keep it locked while another thread does the work.
			done <- OnOwnThread(fn)
			runtime.UnlockOSThread()
			return
		}
		done <- fn() // The thread stays locked, so it exits together with this goroutine.
	}()
	return <-done
}
