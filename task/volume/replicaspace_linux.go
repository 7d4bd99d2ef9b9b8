package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Received data must leave the reserve of the disk free, so that the node's own services can still write.

const (
	// spaceCheckEvery is how many bytes of a transfer are read between two looks at the disk. The stream of small files
	// is much shorter than the blocks that they take.
	spaceCheckEvery = 64 << 10
	// unwrittenBytes covers the data that has been read from a transfer, and is not on disk yet.
	unwrittenBytes = 1 << 20
)

// noRoom returns the error for a disk on which a number of bytes must stay free.
func (s diskSpace) noRoom(mustStayFree uint64) error {
	size := func(n uint64) string { return units.HumanSizeWithPrecision(float64(n), 3) }
	return fmt.Errorf("%w: %s are free, and %s must stay free", syscall.ENOSPC, size(s.free), size(mustStayFree))
}

// checkTemporary returns an error unless the disk has room for more bytes of data that will have a total size, and that is
// about to be deleted or moved to the trash. Such data may use the reserve, but only half of the free space. Otherwise
// a replica on a low disk could not even shrink.
func (s diskSpace) checkTemporary(more, total uint64) error {
	mustStayFree := min(s.reserve(), total)
	if s.free < more+mustStayFree {
		return s.noRoom(mustStayFree)
	}
	return nil
}

// isNoRoom reports whether a transfer has failed because the receiver's disk is too full.
func isNoRoom(err error) bool {
	if errors.Is(err, tree.ErrXattrsNotStored) {
		return false // The kernel also returns ENOSPC for attributes that do not fit into their inode.
	}
	if errors.As(err, new(permanentError)) { // The errors of the engine have only a text.
		return strings.Contains(err.Error(), "no space left on device")
	}
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// ensureReserve returns an error unless the disk keeps its reserve after it has got more bytes, and a journal is
// deleted. The trash counts as free space, and gives way when half of the reserve is used, as it does for any other data.
func (a *Agent) ensureReserve(ctx context.Context, dir string, more, journal uint64) error {
	hasFree := func(bytes uint64) bool { return a.spaceAt(dir).free+journal >= more+bytes }
	reserve := a.spaceAt(dir).reserve()
	if hasFree(reserve) {
		return nil
	}
	a.Reclaimer.MakeRoom(ctx, dir, func() bool { return hasFree(reserve) })
	root := trashed{dir: dir}.root()
	trash := trashBytes(*a.trash.Load(), root)
	if a.spaceAt(dir).free+journal+trash < more+reserve {
		return a.spaceAt(dir).noRoom(reserve)
	}
	if hasFree(reserve / 2) {
		return nil
	}
	defer a.trashChanged.Notify()
	_, err := a.emptyTrash(ctx, func(t trashed) bool { return t.root() == root && !t.SetAside && !hasFree(reserve/2) })
	if hasFree(reserve / 2) {
		return nil
	}
	return errors.Join(a.spaceAt(dir).noRoom(reserve), err)
}

// trashBytes returns the known size of the trash in a directory of volumes.
func trashBytes(trash []trashed, root string) (bytes uint64) {
	for _, t := range trash {
		if t.Bytes != nil && !t.empty && !t.SetAside && t.root() == root {
			bytes += *t.Bytes
		}
	}
	return bytes
}

// spaceGuard is the stream of a transfer. It fails before the received data fills the disk.
type spaceGuard struct {
	stream io.Reader
	// check returns an error if the disk has no room for more data, after a number of bytes.
	check           func(read uint64) error
	read, nextCheck uint64
}

// guardSpace returns the stream of a transfer to a replica. A replica with a version writes the stream to its journal.
func (a *Agent) guardSpace(ctx context.Context, stream io.Reader, to local, hasVersion bool) *spaceGuard {
	check := func(read uint64) error {
		if hasVersion {
			return a.spaceAt(to.Dir).checkTemporary(min(read, unwrittenBytes), read)
		}
		return a.ensureReserve(ctx, to.Dir, min(read, unwrittenBytes), 0)
	}
	return &spaceGuard{stream: stream, check: check}
}

func (g *spaceGuard) Read(p []byte) (int, error) {
	if g.read >= g.nextCheck {
		if err := g.check(g.read); err != nil {
			return 0, err
		}
		g.nextCheck = g.read + spaceCheckEvery
	}
	n, err := g.stream.Read(p[:min(len(p), spaceCheckEvery)])
	g.read += uint64(n)
	return n, err
}

// checkGrowth returns an error unless the disk has room for the bytes by which a commit makes a replica larger.
func (a *Agent) checkGrowth(ctx context.Context, to local, growth int64, journal uint64) error {
	if growth <= 0 {
		return nil
	}
	if err := a.ensureReserve(ctx, to.Dir, uint64(growth), journal); err != nil {
		return err
	}
	return a.spaceAt(to.Dir).checkTemporary(uint64(growth), uint64(growth))
}
