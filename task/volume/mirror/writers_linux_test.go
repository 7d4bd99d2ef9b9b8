package mirror

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// opener opens files in another process, because the tracker ignores what its own process opens.
type opener struct {
	in    io.Writer
	out   io.Reader
	pidfd int
}

func newOpener(t *testing.T) *opener {
	shell := exec.Command("sh", "-c", `while read -r name; do exec 3<>"$name"; echo; read -r _; exec 3>&-; echo; done`)
	in, inErr := shell.StdinPipe()
	out, outErr := shell.StdoutPipe()
	must(t, inErr, outErr, shell.Start())
	pidfd, err := unix.PidfdOpen(shell.Process.Pid, 0)
	must(t, err)
	t.Cleanup(func() { must(t, in.Close(), shell.Wait(), unix.Close(pidfd)) })
	return &opener{in, out, pidfd}
}

func (o *opener) open(t treetest.T, path string) int {
	tell := func(line string) {
		_, writeErr := fmt.Fprintln(o.in, line)
		_, readErr := o.out.Read(make([]byte, 1))
		must(t, writeErr, readErr)
	}
	tell(path)
	fd, err := unix.PidfdGetfd(o.pidfd, 3, 0)
	must(t, err)
	tell("")
	return fd
}

// asyncIO is a context of io_setup(2), with an aligned buffer.
type asyncIO struct {
	id     uintptr
	buffer []byte
}

func newAsyncIO(t *testing.T) *asyncIO {
	buffer, err := unix.Mmap(-1, 0, page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	must(t, err)
	a := &asyncIO{buffer: buffer}
	_, _, errno := unix.Syscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&a.id)), 0)
	testenv.Need(t, testenv.Variant("a kernel with asynchronous I/O", errno == 0))
	t.Cleanup(func() {
		_, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, a.id, 0, 0)
		must(t, unix.Munmap(buffer))
	})
	return a
}

// write writes the buffer, and waits for the result.
func (a *asyncIO) write(fd int, offset int64) error {
	const pwrite = 1
	request := &struct {
		_                    [2]uint64
		operation, _         uint16
		fd                   uint32
		buffer, size, offset uint64
		_                    [2]uint64
	}{operation: pwrite, fd: uint32(fd), buffer: uint64(uintptr(unsafe.Pointer(&a.buffer[0]))), size: page, offset: uint64(offset)}
	defer runtime.KeepAlive(request)
	if _, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, a.id, 1, uintptr(unsafe.Pointer(&request))); errno != 0 {
		return errno
	}
	var event struct{ _, _, result, _ int64 }
	errno := unix.EINTR
	for errno == unix.EINTR {
		_, _, errno = unix.Syscall6(unix.SYS_IO_GETEVENTS, a.id, 1, 1, uintptr(unsafe.Pointer(&event)), 0, 0)
	}
	if event.result != page {
		return fmt.Errorf("an asynchronous write has returned %d: %w", event.result, errno)
	}
	return nil
}

// quietWriter prefers the changes that cause no event, or none for the name of the changed file.
type quietWriter struct {
	t            *rapid.T
	dir, outside string
	opener       *opener
	async        *asyncIO
	held         []heldFile
	count        int
}

// heldFile is open and mapped for writing.
type heldFile struct {
	fd     int
	memory []byte
}

// choose returns one of the paths below top that have the given type, or "".
func (w *quietWriter) choose(top string, kind fs.FileMode) string {
	var all []string
	must(w.t, filepath.WalkDir(top, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type() == kind {
			all = append(all, path)
		}
		return err
	}))
	if len(all) == 0 {
		return ""
	}
	return all[w.number(len(all))]
}

// number returns a number below limit, without the bias of rapid for small numbers.
func (w *quietWriter) number(limit int) int {
	return int(rapid.Uint64().Draw(w.t, "number") * 0x9e3779b97f4a7c15 >> 32 % uint64(limit))
}

func (w *quietWriter) newName(top string) string {
	w.count++
	return fmt.Sprintf("%s/%d-%d", w.choose(top, fs.ModeDir), w.number(10), w.count)
}

func (w *quietWriter) data(size int) []byte {
	w.count++
	return treetest.Bytes(byte(w.count), size)
}

func (w *quietWriter) create() error {
	sizes := []int{page, page, page, trackedSize, trackedSize, 1 << 20} // The larger ones are cached and cloned.
	return os.WriteFile(w.newName(w.dir), w.data(sizes[w.number(len(sizes))]), 0o644)
}

func (w *quietWriter) change() {
	for range w.number(4) {
		w.changeOnce()
	}
}

// changeOnce ignores impossible changes, such as moving a directory into itself.
func (w *quietWriter) changeOnce() {
	file, dir := w.choose(w.dir, 0), w.choose(w.dir, fs.ModeDir)
	if dir == w.dir {
		dir = ""
	}
	hold := func() error { return w.hold(file) }
	changes := []func() error{
		w.create, hold, hold, w.writeHeld, w.writeHeld, w.writeHeld, w.writeHeld, w.releaseOne,
		func() error { treetest.Mutate(w.t, w.choose(w.dir, fs.ModeDir)); return nil },
		func() error { return os.Mkdir(w.newName(w.dir), 0o755) },
		func() error { return os.Rename(dir, w.newName(w.dir)) },
		func() error { return os.Rename(dir, w.newName(w.outside)) },
		func() error { return os.Rename(file, w.newName(w.dir)) },
		func() error { return unix.Renameat2(unix.AT_FDCWD, dir, unix.AT_FDCWD, file, unix.RENAME_EXCHANGE) },
		func() error { return os.Link(file, w.newName(w.dir)) },
		func() error { return os.Link(file, w.newName(w.outside)) },
		func() error { return os.WriteFile(w.choose(w.outside, 0), w.data(page), 0) },
		func() error { return os.Remove(file) },
		func() error { return os.Truncate(file, int64(w.number(2*page))) },
		func() error { return unix.Setxattr(file, "user.a", w.data(3), 0) },
		func() error { return unix.Setxattr(dir, "user.a", w.data(3), 0) },
		func() error {
			_ = os.Rename(w.choose(w.outside, fs.ModeDir), w.newName(w.dir))
			return os.Mkdir(w.outside, 0o755)
		},
		func() error { // The write goes through a name and a directory that no pass sees.
			passing := w.newName(w.dir)
			must(w.t, os.Mkdir(passing, 0o755))
			_ = os.Link(file, passing+"/link")
			must(w.t, os.WriteFile(passing+"/link", w.data(page), 0o644))
			return os.RemoveAll(passing)
		},
	}
	_ = changes[w.number(len(changes))]()
}

func (w *quietWriter) hold(file string) error {
	if file == "" {
		return nil
	}
	w.held = append(w.held, heldFile{fd: w.opener.open(w.t, file)})
	return nil
}

func (w *quietWriter) writeHeld() (err error) {
	if len(w.held) == 0 {
		return nil
	}
	h := &w.held[w.number(len(w.held))]
	var st unix.Stat_t
	_, err = unix.FcntlInt(uintptr(h.fd), unix.F_SETFL, w.number(2)*unix.O_DIRECT)
	must(w.t, err, unix.Fstat(h.fd, &st))
	offset := w.number(int(min(max(st.Size, 1), trackedSize)))
	copy(w.async.buffer, w.data(page))
	switch kind := w.number(5); {
	case kind == 0 || st.Size == 0:
		_, err = unix.Pwrite(h.fd, w.async.buffer, int64(offset/page*page))
	case kind <= 2:
		err = w.async.write(h.fd, int64(offset/page*page))
	default:
		if h.memory == nil {
			h.memory, err = unix.Mmap(h.fd, 0, trackedSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			must(w.t, err)
		}
		h.memory[offset]++
	}
	must(w.t, err)
	return nil
}

func (w *quietWriter) releaseOne() error {
	if len(w.held) == 0 {
		return nil
	}
	h := w.held[0]
	w.held = w.held[1:]
	must(w.t, unix.Close(h.fd))
	if h.memory != nil {
		must(w.t, unix.Munmap(h.memory))
	}
	return nil
}
