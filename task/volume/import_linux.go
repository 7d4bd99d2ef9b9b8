package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/filecopy"
)

// importDir holds the content of a new volume, next to its data directory, until all of the content has arrived.
const importDir = "shoal-import"

// Import fills a new or empty volume from a tar archive; see api.VolumeImport. The volume gets either all the content or
// none. The reader must return io.EOF only if the sender has completed the archive.
func (a *Agent) Import(ctx context.Context, want api.JobVolume, archive io.Reader) error {
	ctx, unlock, err := a.locks.take(ctx, want.Name, false)
	if err != nil {
		return err
	}
	defer unlock()
	_, existed, err := a.find(ctx, want.Name)
	if err != nil {
		return err
	}
	v, err := a.create(ctx, want.Name, want.Labels)
	if err != nil {
		return err
	}
	if v.hasData() || v.look().Mounted || v.Labels[api.StackLabel] != want.Labels[api.StackLabel] {
		return fmt.Errorf("the node already has a volume %s, and content is copied only into a new volume", want.Name)
	}
	if err = a.fill(ctx, v, archive); err == nil {
		return nil
	}
	if !existed {
		a.removeEmpty(context.WithoutCancel(ctx), want.Name)
	}
	return errors.Join(err, os.RemoveAll(v.beside(importDir)))
}

func (a *Agent) fill(ctx context.Context, v local, archive io.Reader) error {
	root, err := a.Engine.RootDir(ctx)
	if err != nil {
		return err
	}
	staged := v.beside(importDir)
	if err := os.RemoveAll(staged); err != nil {
		return err
	}
	options := filecopy.Options{KeepOwner: true, MapOwner: ownerOnHost(root), Skipped: func(string) {}}
	if err := filecopy.Extract(archive, api.ProjectArchiveRoot, staged, options); err != nil {
		return err
	}
	// The sender ends the stream only after it has checked that the files did not change while it read them.
	if _, err := io.Copy(io.Discard, archive); err != nil {
		return err
	}
	if err := errors.Join(syncImported(staged), a.checkNotInUse(ctx, v.name)); err != nil {
		return err
	}
	// The rename fails if the volume has got data in the meantime.
	if err := moveDir(staged, v.Dir); err != nil {
		return err
	}
	return errors.Join(v.forgetRecord(), v.forgetLeft())
}

// ownerOnHost returns the mapping from the IDs in containers to those on the host, for an engine's data directory.
func ownerOnHost(root string) func(uid, gid int) (int, int) {
	var firstUser, firstGroup int
	// Without userns-remap, there is nothing to read, and both offsets stay 0.
	_, _ = fmt.Sscanf(remapped().FindString(filepath.Base(root)), "%d.%d", &firstUser, &firstGroup)
	return func(uid, gid int) (int, int) { return firstUser + uid, firstGroup + gid }
}

func syncImported(dir string) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
