package testbed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// downTimeout is the timeout for removing a testbed. It is long enough for a testbed with many busy hosts.
const downTimeout = time.Minute

// Down removes everything that belongs to the testbed. It works from any state, even after a crash, and is
// idempotent.
func (b *Bed) Down(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, downTimeout)
	defer cancel()
	if err := b.endHosts(ctx); err != nil {
		return err
	}
	// The directory can be removed safely, because the mounts below it existed only in the hosts' namespaces,
	// which are gone.
	if err := os.RemoveAll(b.Dir()); err != nil {
		return fmt.Errorf("remove bed %s: %w", b.Name(), err)
	}
	return nil
}

// endHosts kills the testbed's processes, and removes the network interface and cgroups that they leave behind.
func (b *Bed) endHosts(ctx context.Context) error {
	holders, err := findHolders(b.Dir())
	if err != nil {
		return err
	}
	defer thawing(filepath.Join("shoal-testbed", b.Name(), "*"))()
	var ending []process
	for _, pid := range holders {
		p, ok := openProcess(pid, func(pid int) bool { return slices.Contains(cmdline(pid), b.Dir()) })
		if !ok {
			continue
		}
		defer p.close()
		if err := p.signal(unix.SIGKILL); err != nil {
			return err
		}
		ending = append(ending, p)
	}
	for _, p := range ending {
		// PID 1 of a host exits only after all other processes in its PID namespace.
		if err := p.wait(ctx); err != nil {
			return err
		}
	}
	for _, h := range b.all() {
		h.stopForwarder()
		h.pid = 0
	}
	// The kernel removes namespaces asynchronously, but this machine's end of the veth pair can be removed
	// immediately.
	if b.state.Subnet.IsValid() {
		if link, err := netlink.LinkByName(b.state.link()); err == nil {
			if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
				return fmt.Errorf("remove %s: %w", b.state.link(), err)
			}
		}
	}
	return b.removeCgroups(ctx)
}

// removeCgroups removes the empty cgroups that killed engines left. A cgroup
// stays busy for a moment after its last process has ended.
func (b *Bed) removeCgroups(ctx context.Context) error {
	return poll(ctx, 20*time.Millisecond, func() error {
		var left error
		// cgroup v1 has one hierarchy per controller, and cgroup v2 has a single hierarchy.
		for _, pattern := range []string{"/sys/fs/cgroup/shoal-testbed", "/sys/fs/cgroup/*/shoal-testbed"} {
			trees, err := filepath.Glob(pattern)
			if err != nil {
				return err
			}
			for _, tree := range trees {
				left = errors.Join(left, removeTree(filepath.Join(tree, b.Name())))
				// Removing the parent cgroup succeeds only after the last testbed is gone. Until then, the
				// cgroup is not empty.
				_ = os.Remove(tree)
			}
		}
		return left
	})
}

// removeTree removes a cgroup directory tree, deepest directories first. The files in a cgroup cannot be
// removed, and do not have to be.
func removeTree(root string) error {
	var dirs []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	slices.Reverse(dirs)
	for _, d := range dirs {
		if err := os.Remove(d); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Remove removes the testbed with the given name, even if only its directory or its processes are left.
func Remove(ctx context.Context, name string, log *zap.Logger) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("bed name %q: use up to 31 of a-z, 0-9 and -", name)
	}
	state, err := readState(name)
	if err != nil {
		state = State{Name: name}
	}
	return build(state, log).Down(ctx)
}

// Sweep removes temporary testbeds whose owner process has exited without removing them.
func Sweep(ctx context.Context, log *zap.Logger) error {
	names, err := List()
	if err != nil {
		return err
	}
	for _, name := range names {
		state, err := readState(name)
		if err != nil || !state.Owner.dead() {
			continue
		}
		log.Info("removing the bed of a process that ended", zap.String("bed", name), zap.Int("pid", state.Owner.PID))
		if err := Remove(ctx, name, log); err != nil {
			return err
		}
	}
	return nil
}
