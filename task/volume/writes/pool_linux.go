package writes

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// DirectWriteTime is the assumed maximum duration of an asynchronous direct I/O write. Such a write updates
// the file's timestamps when it is submitted, and a reader has no way to wait for the write to complete.
const DirectWriteTime = 5 * time.Second

// ErrDirectIO means that a file is no longer tracked after its first direct write.
var ErrDirectIO = errors.New("the kernel does not report the end of direct writes")

// Check returns an error unless the kernel has the tracepoints for all writes below dir. It does not start to use them.
func Check(dir string) error {
	if err := checkFileSystem(dir); err != nil {
		return err
	}
	tracepoints, err := findTracepoints(directSources())
	if err == nil && !(&Watcher{tracepoints: tracepoints}).TracksDirectIO() {
		return ErrDirectIO
	}
	return err
}

func checkFileSystem(dir string) error {
	var system unix.Statfs_t
	if err := unix.Statfs(dir, &system); err != nil {
		return err
	}
	if uint32(system.Type) != unix.EXT4_SUPER_MAGIC {
		return errors.New("the file system is not ext4")
	}
	return nil
}

// Pool shares one Watcher for each file system. The zero value is ready to use.
type Pool struct {
	mu    sync.Mutex
	users map[*Watcher]int
}

// Acquire returns a working Watcher for the file system of dir. The caller must pass it to Release.
func (p *Pool) Acquire(ctx context.Context, dir string) (*Watcher, error) {
	var st unix.Stat_t
	if err := errors.Join(unix.Stat(dir, &st), checkFileSystem(dir)); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for w := range p.users {
		if w.device == uint64(st.Dev) && w.Sync() == nil {
			p.users[w]++
			return w, nil
		}
	}
	w, err := newWatcher(dir, uint64(st.Dev), directSources())
	if err != nil {
		return nil, err
	}
	// Older kernels report only the start of a direct write, so wait for the writes that have started already.
	if !w.TracksDirectIO() && !notify.Sleep(ctx, DirectWriteTime) {
		w.close()
		return nil, ctx.Err()
	}
	if p.users == nil {
		p.users = map[*Watcher]int{}
	}
	p.users[w] = 1
	return w, nil
}

// Release closes a Watcher if it has no other user.
func (p *Pool) Release(w *Watcher) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.users[w]--
	if p.users[w] == 0 {
		delete(p.users, w)
		w.close()
	}
}
