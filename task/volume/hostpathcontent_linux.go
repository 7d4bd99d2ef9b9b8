package volume

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// maxDigestEntries and maxDigestBytes limit the work for a digest. A larger host path has none.
	maxDigestEntries = 256
	maxDigestBytes   = 1 << 20
	// maxKernelWatches leaves most of the 128 inotify instances that Linux allows by default to other programs.
	maxKernelWatches = 32
	// contentPollEvery is how often a path is read if the kernel does not watch it. contentRecheckEvery applies to the
	// other paths, because the kernel does not report writes to a mapped file.
	contentPollEvery    = 2 * time.Second
	contentRecheckEvery = time.Minute
	// contentPause limits CPU use if events do not change the content.
	contentPause = 100 * time.Millisecond
)

var errTooLarge = errors.New("the path is too large for a digest")

// contentDigest returns the value of api.VolumeFacts.Digest. It calls watch for each directory and file before reading it.
func contentDigest(path string, watch func(path string)) string {
	d := digester{sum: sha256.New(), watch: watch}
	resolved, err := filepath.EvalSymlinks(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.addName(".", fs.ModeDir)
	case err != nil || d.add(resolved, ".") != nil:
		return ""
	}
	return hex.EncodeToString(d.sum.Sum(nil))
}

// digester hashes the names, types and contents in a directory tree.
type digester struct {
	sum     hash.Hash
	watch   func(path string)
	entries int
	bytes   int64
}

func (d *digester) addName(name string, kind fs.FileMode) { fmt.Fprintf(d.sum, "%q %d\n", name, kind) }

func (d *digester) add(path, name string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	kind := info.Mode().Type()
	d.addName(name, kind)
	if kind == fs.ModeSymlink {
		target, err := os.Readlink(path)
		d.addName(target, kind)
		return err
	}
	if !kind.IsDir() && !kind.IsRegular() {
		return nil
	}
	d.watch(path)
	// A container may have replaced the entry by a link or a pipe meanwhile.
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if kind.IsDir() {
		return d.addEntries(f, name)
	}
	return d.addBytes(f)
}

func (d *digester) addBytes(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	d.bytes += info.Size()
	if d.bytes > maxDigestBytes {
		return errTooLarge
	}
	fmt.Fprintln(d.sum, info.Size())
	_, err = io.CopyN(d.sum, f, info.Size())
	return err
}

func (d *digester) addEntries(dir *os.File, name string) error {
	entries, err := dir.Readdirnames(maxDigestEntries + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	d.entries += len(entries)
	if d.entries > maxDigestEntries {
		return errTooLarge
	}
	slices.Sort(entries)
	for _, entry := range entries {
		if err := d.add(filepath.Join(dir.Name(), entry), filepath.Join(name, entry)); err != nil {
			return err
		}
	}
	return nil
}

// watchPath returns nil as soon as the content of a host path does not have the given digest.
func (a *Agent) watchPath(ctx context.Context, path, digest string) error {
	if a.HostPath != nil {
		path = a.HostPath(path)
	}
	defer a.pathWatches.Add(-1)
	if a.pathWatches.Add(1) > maxKernelWatches || a.PollsFiles {
		return pollContent(ctx, path, digest)
	}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return pollContent(ctx, path, digest)
	}
	events := os.NewFile(uintptr(fd), "inotify")
	defer events.Close()
	defer context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(time.Now()) })()
	interval := contentRecheckEvery
	watch := func(name string) {
		const changes = unix.IN_MODIFY | unix.IN_ATTRIB | unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE | unix.IN_MOVE_SELF
		if _, err := unix.InotifyAddWatch(fd, name, changes); err != nil {
			interval = contentPollEvery
		}
	}
	buffer := make([]byte, 4096)
	for contentDigest(path, watch) == digest {
		_ = events.SetReadDeadline(time.Now().Add(interval))
		if !notify.Sleep(ctx, contentPause) {
			return ctx.Err()
		}
		_, _ = events.Read(buffer) // An event and a timeout both lead to a new digest.
	}
	return nil
}

func pollContent(ctx context.Context, path, digest string) error {
	for contentDigest(path, func(string) {}) == digest {
		if !notify.Sleep(ctx, contentPollEvery) {
			return ctx.Err()
		}
	}
	return nil
}
