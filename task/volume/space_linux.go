package volume

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"
)

// spaceMargin is the space that must be left after a restore, for logs and for the first writes of the services.
const spaceMargin = 100 << 20

// SpaceCheck returns a function that returns an error unless the disks have room for more bytes at each host path. The
// path "" stands for the engine's directory. hostPath is Agent.HostPath.
func SpaceCheck(rootDir func(context.Context) (string, error), hostPath func(string) string) func(context.Context, map[string]uint64) error {
	return func(ctx context.Context, needs map[string]uint64) error {
		root, err := rootDir(ctx)
		if err != nil {
			return err
		}
		local := map[string]uint64{}
		for path, bytes := range needs {
			switch {
			case path == "":
				path = root
			case hostPath != nil:
				path = hostPath(path)
			}
			local[path] += bytes
		}
		return checkSpace(local)
	}
}

// checkSpace returns an error unless the disks have room for more bytes at each path. The paths do not have to exist.
func checkSpace(needs map[string]uint64) error {
	type disk struct {
		dir  string
		need uint64
	}
	var devices []uint64
	disks := map[uint64]disk{}
	for _, path := range slices.Sorted(maps.Keys(needs)) {
		dir := path
		info, err := os.Stat(dir)
		for ; err != nil && dir != filepath.Dir(dir); info, err = os.Stat(dir) {
			dir = filepath.Dir(dir)
		}
		if err != nil {
			return err
		}
		device := uint64(info.Sys().(*syscall.Stat_t).Dev)
		d, isKnown := disks[device]
		if !isKnown {
			d, devices = disk{dir: dir, need: spaceMargin}, append(devices, device)
		}
		d.need += needs[path]
		disks[device] = d
	}
	for _, device := range devices {
		d := disks[device]
		if free := freeSpace(d.dir); free < d.need {
			return errdefs.ErrResourceExhausted.WithMessage(fmt.Sprintf("the backup needs %s on the disk of %s, which has only %s free",
				units.HumanSize(float64(d.need)), d.dir, units.HumanSize(float64(free))))
		}
	}
	return nil
}
