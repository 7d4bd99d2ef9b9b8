package projectfiles

import (
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// writeWatcher calls notify when a watched file or directory changes. It opens inotify only when it is first needed.
type writeWatcher struct {
	notify func()
	fd     int
	events *os.File
	reader sync.WaitGroup
}

// add watches a path for one change, so a folder that is known to have written files costs nothing more.
func (w *writeWatcher) add(name string) error {
	if w.events == nil {
		fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
		if err != nil {
			return err
		}
		w.fd = fd
		w.events = os.NewFile(uintptr(fd), "inotify")
		w.reader.Go(w.read)
	}
	const changes = unix.IN_MODIFY | unix.IN_CLOSE_WRITE | unix.IN_CREATE | unix.IN_MOVED_TO
	_, err := unix.InotifyAddWatch(w.fd, name, changes|unix.IN_ONESHOT|unix.IN_DONT_FOLLOW)
	return ignoreMissing(err)
}

func (w *writeWatcher) read() {
	buffer := make([]byte, 4096)
	for {
		if _, err := w.events.Read(buffer); err != nil {
			return
		}
		w.notify()
	}
}

func (w *writeWatcher) close() {
	if w.events != nil {
		_ = w.events.Close()
		w.reader.Wait()
	}
}
