package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

const (
	// spaceFactor is the free space that an upgrade needs, as a multiple of the compressed file: the file, the new
	// binary, the package manager's copy of the binary, and a reserve.
	spaceFactor  = 10
	probeTimeout = time.Minute
)

var errBusy = errors.New("the node is receiving another release")

// Stage receives a file, checks that its binary runs on this host, and keeps the file in place of an earlier one.
func (a *Agent) Stage(ctx context.Context, file api.ReleaseFile, content io.Reader) error {
	if !a.files.TryLock() {
		return errBusy
	}
	defer a.files.Unlock()
	status, err := a.status(ctx, true)
	if err != nil {
		return err
	}
	if err := a.permit(ctx, api.MaintenanceUpgrade, status); err != nil {
		return err
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	err = a.receive(file, content, binary)
	if err == nil {
		err = a.probe(ctx, release.Kind(status.Installation.Kind), file, nextBinary(binary))
	}
	if err != nil {
		return errors.Join(err, a.dir.discardStaged())
	}
	return save(a.dir.staged(), file)
}

func (a *Agent) receive(file api.ReleaseFile, content io.Reader, binary string) error {
	if err := errors.Join(os.MkdirAll(string(a.dir), 0o700), os.MkdirAll(a.dir.storeDir(), 0o700), a.dir.discardStaged()); err != nil {
		return err
	}
	for _, dir := range []string{a.dir.storeDir(), filepath.Dir(binary)} {
		if err := checkSpace(dir, spaceFactor*float64(file.Size)); err != nil {
			return err
		}
	}
	return a.dir.store().Put(releaseScope, blobOf(file), content)
}

func checkSpace(dir string, needed float64) error {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return fmt.Errorf("measure the free space in %s: %w", dir, err)
	}
	if free := float64(stat.Bavail) * float64(stat.Bsize); free < needed {
		return fmt.Errorf("the disk is too full: %s has %s free, and the upgrade needs %s",
			dir, units.HumanSize(free), units.HumanSize(needed))
	}
	return nil
}

// probe runs the new binary from the directory in which it will be installed.
func (a *Agent) probe(ctx context.Context, kind release.Kind, file api.ReleaseFile, path string) error {
	defer os.Remove(path)
	if err := extractBinary(ctx, kind, a.dir.packed(file), path); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	out, err := a.run(ctx, path, "--version")
	if err != nil {
		return fmt.Errorf("the new binary does not run: %w", err)
	}
	words := strings.Fields(strings.ReplaceAll(out, ",", " "))
	if !slices.ContainsFunc(words, func(word string) bool { return isVersion(word, file.Version) }) {
		return fmt.Errorf("the new binary does not have version %s: it reports %.100q", file.Version, out)
	}
	return nil
}
