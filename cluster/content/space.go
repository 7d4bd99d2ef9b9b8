package content

import (
	"fmt"
	"path/filepath"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"
)

// SmallReserve is the reserve for blobs without which a deployment fails. It leaves room for the Raft log and the tasks' state.
func SmallReserve(diskSize uint64) uint64 { return min(diskSize/50, 256<<20) }

// LargeReserve is the reserve for blobs that are only a precaution. It leaves room for the application's data.
func LargeReserve(diskSize uint64) uint64 { return min(diskSize/5, 10<<30) }

// CheckSpace returns errdefs.ErrResourceExhausted if more bytes would cut into the disk's reserve.
func (s *Store) CheckSpace(more int64) error {
	size, free, ok := s.measure()
	reserve := s.options.Reserve(size)
	if !ok || free >= uint64(more)+reserve {
		return nil
	}
	return errdefs.ErrResourceExhausted.WithMessage(fmt.Sprintf(
		"the disk of %s is too full to store %s: it has %s free, and %s must stay free",
		s.dir, units.BytesSize(float64(more)), units.BytesSize(float64(free)), units.BytesSize(float64(reserve))))
}

// measure returns the size and the free bytes of the store's disk. The store's own directory may not exist yet.
func (s *Store) measure() (size, free uint64, ok bool) {
	for dir := s.dir; ; dir = filepath.Dir(dir) {
		if size, free, ok = measureDisk(dir); ok || dir == filepath.Dir(dir) {
			return size, free, ok
		}
	}
}
