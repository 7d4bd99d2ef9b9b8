package backup

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"
)

const uploads = 2 // one is sent while the target syncs the other

// uploader collects sealed chunks into packs, and sends those in the background.
type uploader struct {
	r     *Repository
	meter *meter
	ctx   context.Context // ends when an upload fails
	group *errgroup.Group

	mu    sync.Mutex
	open  *pack
	data  []byte  // of open
	packs []*pack // complete; stored once finish has succeeded
}

// newUploader returns an uploader, whose finish the caller must call.
func (r *Repository) newUploader(ctx context.Context, m *meter) *uploader {
	u := &uploader{r: r, meter: m}
	u.group, u.ctx = errgroup.WithContext(ctx)
	u.group.SetLimit(uploads)
	return u
}

// add stores a chunk. It waits while the target is behind, which bounds the memory.
func (u *uploader) add(id chunkID, plain []byte) error {
	sealed := u.r.keys.seal(id.label(), plain)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.open == nil {
		// A seventh more is room for the chunk that fills the pack, and for the table.
		u.open, u.data = &pack{name: randomName(nameSize)}, make([]byte, 0, u.r.packSize+u.r.packSize/7)
	}
	u.open.addRow(id, len(sealed))
	if u.data = append(u.data, sealed...); len(u.data)+len(u.open.table) >= u.r.packSize {
		u.flush()
	}
	return context.Cause(u.ctx)
}

func (u *uploader) flush() {
	p, data := u.open, u.open.appendTable(u.data, u.r.keys)
	u.open, u.data, u.packs = nil, nil, append(u.packs, p)
	u.group.Go(func() error {
		if err := u.r.store.Put(u.ctx, p.path(), data); err != nil {
			return err
		}
		u.meter.add(0, len(data))
		return nil
	})
}

// finish sends the last pack and waits for all. If the caller failed, it ends the uploads instead.
// It returns the first error.
func (u *uploader) finish(failure error) error {
	if failure != nil {
		u.group.Go(func() error { return failure })
	} else if u.open != nil {
		u.flush()
	}
	return u.group.Wait()
}
