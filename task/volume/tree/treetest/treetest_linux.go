// Package treetest creates and compares directory trees for tests. It does not use package tree, so that a
// bug in package tree cannot affect both sides of a comparison. It needs root.
package treetest

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// T is the set of methods that testing.T and rapid.T have in common.
type T interface {
	Helper()
	Fatal(...any)
}

// Must fails the test immediately if any of the errors is not nil.
func Must(t T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Tmpfs mounts a new tmpfs with a size such as "8m" for the duration of the test, and returns its path.
func Tmpfs(t testing.TB, size string) string {
	testenv.Need(t, testenv.Root)
	dir := t.TempDir()
	Must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size="+size))
	t.Cleanup(func() { Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// XFS mounts a new XFS file system that supports reflinks, and returns its path.
func XFS(t *testing.T) string {
	testenv.Need(t, testenv.Root, testenv.Programs("mkfs.xfs", "mount"))
	image, dir := Tmpfs(t, "300m")+"/image", t.TempDir()
	if out, err := exec.Command("mkfs.xfs", "-d", "file,size=300m,name="+image).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	out, err := exec.Command("mount", "-o", "loop", image, dir).CombinedOutput()
	t.Logf("%s", out)
	testenv.Need(t, testenv.Available("loop devices and XFS", err))
	t.Cleanup(func() { Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// Ext4 mounts a new ext4 file system with the given mount options, and returns its path. No other process writes to it.
func Ext4(t *testing.T, options ...string) string {
	testenv.Need(t, testenv.Root, testenv.Programs("mkfs.ext4", "mount"))
	image, dir := Tmpfs(t, "256m")+"/image", t.TempDir()
	if out, err := exec.Command("mkfs.ext4", "-b", "4096", "-I", "256", image, "256m").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	out, err := exec.Command("mount", "-o", strings.Join(append(options, "loop"), ","), image, dir).CombinedOutput()
	t.Logf("%s", out)
	testenv.Need(t, testenv.Available("loop devices and ext4", err))
	t.Cleanup(func() { Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// Btrfs mounts a subvolume of a new btrfs, as most distributions do, and returns its path.
func Btrfs(t *testing.T) string {
	testenv.Need(t, testenv.Root, testenv.Programs("mkfs.btrfs", "btrfs", "mount"))
	image, dir := Tmpfs(t, "512m")+"/image", t.TempDir()
	Must(t, os.WriteFile(image, nil, 0o600), os.Truncate(image, 512<<20), exec.Command("mkfs.btrfs", image).Run())
	err := exec.Command("mount", "-o", "loop", image, dir).Run()
	testenv.Need(t, testenv.Variant("a kernel with loop devices and btrfs", err == nil))
	t.Cleanup(func() { Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	Must(t, exec.Command("btrfs", "subvolume", "create", dir+"/sub").Run(), unix.Unmount(dir, 0))
	Must(t, exec.Command("mount", "-o", "loop,subvol=sub", image, dir).Run())
	return dir
}

// NeedTracepoints skips the test unless the kernel has tracepoints, and this process may use them.
func NeedTracepoints(t testing.TB) {
	testenv.Need(t, testenv.Root)
	_, err := os.Stat("/sys/bus/event_source/devices/tracepoint")
	testenv.Need(t, testenv.Variant("a kernel with tracepoints", err == nil))
	dir := t.TempDir()
	err = unix.Mount("tracefs", dir, "tracefs", 0, "")
	testenv.Need(t, testenv.Variant("a kernel with tracefs", err == nil))
	defer func() { Must(t, unix.Unmount(dir, unix.MNT_DETACH)) }()
	text, err := os.ReadFile(filepath.Join(dir, "events/ext4/ext4_write_end/id"))
	testenv.Need(t, testenv.Variant("a kernel with the tracepoints of ext4", err == nil))
	id, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	Must(t, err)
	attr := unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: id, Sample_type: unix.PERF_SAMPLE_RAW, Bits: unix.PerfBitDisabled}
	fd, err := unix.PerfEventOpen(&attr, -1, 0, -1, unix.PERF_FLAG_FD_CLOEXEC)
	testenv.Need(t, testenv.Variant("a kernel that allows perf_event_open", err == nil))
	Must(t, unix.Close(fd))
}

// Bytes returns n pseudo-random bytes that depend only on the seed.
func Bytes(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // Reading from this random generator never fails.
	return b
}

// Describe returns one line for each file below dir, with all the metadata and a hash of the content that a
// copy must preserve.
func Describe(t T, dir string) []string {
	t.Helper()
	var lines []string
	first := map[uint64]string{}
	buf := make([]byte, 64<<10)
	Must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		st, name := info.Sys().(*syscall.Stat_t), strings.TrimPrefix(path, dir)
		if _, ok := first[st.Ino]; !ok {
			first[st.Ino] = name
		}
		target, _ := os.Readlink(path) // The target is empty for files that are not symlinks.
		line := fmt.Sprintf("%q is %q %o %d:%d %d dev=%d %q", name, first[st.Ino], st.Mode, st.Uid, st.Gid, st.Mtim.Nano(), st.Rdev, target)
		if info.Mode().IsRegular() {
			data, err := os.ReadFile(path)
			Must(t, err)
			line += fmt.Sprintf(" %d bytes %.8x", len(data), sha256.Sum256(data))
		}
		n, err := unix.Llistxattr(path, buf)
		Must(t, err)
		for _, attr := range slices.Sorted(strings.FieldsFuncSeq(string(buf[:n]), func(r rune) bool { return r == 0 })) {
			n, err := unix.Lgetxattr(path, attr, buf)
			Must(t, err)
			line += fmt.Sprintf(" %s=%x", attr, buf[:n])
		}
		lines = append(lines, line)
		return nil
	}))
	return lines
}

// Same fails the test unless dir still matches a description that Describe returned earlier.
func Same(t T, dir string, want []string) {
	t.Helper()
	if got := Describe(t, dir); !slices.Equal(got, want) {
		t.Fatal(fmt.Sprintf("%s has\n%s\nwant\n%s", dir, strings.Join(got, "\n"), strings.Join(want, "\n")))
	}
}

const (
	// acl is an encoded POSIX ACL that gives read and write access to the owner and to the user with UID 7.
	acl = "\x02\x00\x00\x00\x01\x00\x06\x00\xff\xff\xff\xff\x02\x00\x06\x00\x07\x00\x00\x00\x04\x00\x00\x00\xff\xff\xff\xff\x10\x00\x06\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff"
	// capability is the encoded file capability cap_net_bind_service=ep.
	capability = "\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
)

// Mutate makes a few random changes to the files below dir. It uses only a few file names, so that changes
// often affect the same files. Impossible changes, such as a hard link to a directory, fail silently.
func Mutate(t *rapid.T, dir string) {
	number := func(limit int) int { return rapid.IntRange(0, limit).Draw(t, "number") }
	path := func() string {
		return filepath.Join(dir, filepath.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a", "a-\xff", "b"}), 1, 2).Draw(t, "path")...))
	}
	vacate := func(p string) string {
		if os.MkdirAll(filepath.Dir(p), 0o755) != nil {
			_, _ = os.Remove(filepath.Dir(p)), os.Mkdir(filepath.Dir(p), 0o755)
		}
		_ = os.RemoveAll(p)
		return p
	}
	edit := func(p string, change func(*os.File) error) error {
		if info, err := os.Lstat(p); err != nil || !info.Mode().IsRegular() {
			vacate(p)
		}
		f, err := os.OpenFile(p, os.O_WRONLY|os.O_CREATE, 0o644)
		Must(t, err)
		defer f.Close()
		return change(f)
	}
	write := func(p string) error {
		return edit(p, func(f *os.File) error {
			_, err := f.WriteAt(Bytes(byte(number(255)), 1+number(40)*1999), int64(number(40)*3001))
			return err
		})
	}
	changes := []func(p string) error{
		write, write, write,
		func(p string) error { return os.Link(path(), vacate(p)) },
		func(p string) error { _ = write(p); return os.Link(p, vacate(path())) },
		func(p string) error { return os.Rename(p, path()) },
		func(p string) error {
			return edit(p, func(f *os.File) error { return f.Truncate(int64(number(50) * 4001)) })
		},
		func(p string) error {
			return edit(p, func(f *os.File) error {
				return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(number(20)<<12), int64(1+number(9))<<12)
			})
		},
		func(p string) error { vacate(p); return nil },
		func(p string) error { return os.Mkdir(vacate(p), 0o700) },
		func(p string) error { return os.Symlink(fmt.Sprint("nowhere/\xfe", number(2)), vacate(p)) },
		func(p string) error {
			return unix.Mknod(vacate(p), []uint32{unix.S_IFIFO, unix.S_IFSOCK, unix.S_IFCHR, unix.S_IFBLK}[number(3)]|0o640, int(unix.Mkdev(240, 9)))
		},
		func(p string) error { return unix.Chmod(p, uint32(number(0o7777))) },
		func(p string) error { return os.Lchown(p, number(3), number(3)) },
		func(p string) error { return unix.Lsetxattr(p, "trusted.x", Bytes(1, number(9)), 0) },
		func(p string) error { return unix.Lremovexattr(p, "trusted.x") },
		func(p string) error { return unix.Lsetxattr(p, "security.capability", []byte(capability), 0) },
		func(p string) error { return unix.Lsetxattr(p, "system.posix_acl_access", []byte(acl), 0) },
		func(p string) error {
			return unix.Lsetxattr(filepath.Dir(p), "system.posix_acl_default", []byte(acl), 0)
		},
		func(p string) error {
			at := unix.NsecToTimespec(int64(number(9)-3) * 1_000_000_007)
			return unix.UtimesNanoAt(unix.AT_FDCWD, p, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
		},
	}
	for range number(8) {
		_ = changes[rapid.Uint64().Draw(t, "change")*0x9e3779b97f4a7c15>>32%uint64(len(changes))](path())
	}
}
