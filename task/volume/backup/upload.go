package backup

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"
)

const maxConcurrentUploads = 2 // number of concurrent uploads, so that one pack is sent while the backup target syncs the other pack to disk

// uploader collects encrypted chunks into packs, and uploads the packs in the background.
type uploader struct {
	r     *Repository
	meter *meter
	ctx   context.Context // canceled when an upload fails
	group *errgroup.Group
	// free has the buffers of stored packs. As garbage, they would multiply the daemon's memory during a fast backup.
	free chan []byte

	mu    sync.Mutex
	open  *pack
	data  []byte  // contents of the pack that is currently being filled
	packs []*pack // completed packs; they are guaranteed to be stored only after finish has succeeded
}

// newUploader returns an uploader. The caller must call the uploader's finish method.
func (r *Repository) newUploader(ctx context.Context, m *meter) *uploader {
	u := &uploader{r: r, meter: m, free: make(chan []byte, maxConcurrentUploads+1)}
	u.group, u.ctx = errgroup.WithContext(ctx)
	u.group.SetLimit(maxConcurrentUploads)
	return u
}

// add encrypts a chunk and adds it to the current pack. It blocks while earlier uploads are still in
// progress, which limits memory use.
func (u *uploader) add(id chunkID, plain []byte) error {
	buffer := scratch.Get().(*[]byte)
	defer scratch.Put(buffer)
	*buffer = u.r.keys.sealInto(*buffer, id.label(), plain)
	sealed := *buffer
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.open == nil {
		u.open, u.data = &pack{name: randomName(nameSize)}, u.emptyBuffer()
	}
	u.open.addRow(id, len(sealed))
	u.data = append(u.data, sealed...)
	if len(u.data)+len(u.open.table) >= u.r.packSize {
		u.flush()
	}
	return context.Cause(u.ctx)
}

// emptyBuffer returns a buffer for the next pack.
func (u *uploader) emptyBuffer() []byte {
	select {
	case buffer := <-u.free:
		return buffer[:0]
	default:
		// Allocate one seventh more than the pack size, to leave room for the chunk that fills the pack and
		// for the chunk table.
		return make([]byte, 0, u.r.packSize+u.r.packSize/7)
	}
}

func (u *uploader) flush() {
	p, data := u.open, u.open.appendTable(u.data, u.r.keys)
	u.open, u.data, u.packs = nil, nil, append(u.packs, p)
	u.group.Go(func() error {
		if err := u.r.store.Put(u.ctx, p.path(), data); err != nil {
			return err // The buffer is not reused, because a write that has timed out may still read it.
		}
		u.meter.add(0, len(data))
		select {
		case u.free <- data:
		default:
		}
		return nil
	})
}

// finish uploads the last pack and waits for all uploads to complete. If failure is not nil, finish cancels
// the uploads instead. It returns the first error.
func (u *uploader) finish(failure error) error {
	if failure != nil {
		u.group.Go(func() error { return failure })
	} else if u.open != nil {
		u.flush()
	}
	return u.group.Wait()
}
