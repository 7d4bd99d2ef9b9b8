package target

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// maxDeleteBatch is the number of keys that S3 accepts in one DeleteObjects request.
const maxDeleteBatch = 1000

// errNoBatch means that the objects of a batch must be removed one by one.
var errNoBatch = errors.New("cannot remove these objects with one request")

// batchDeleter is a backend that can remove up to maxDeleteBatch objects with one request.
type batchDeleter interface {
	deleteBatch(ctx context.Context, names []string) error
}

// DeleteAll removes the objects that exist, in no particular order. It sends one request for each 1,000 objects to
// an S3 server. Other targets, and S3 servers that refuse such a request, get one request for each object.
// After an error, any of the objects may remain, and the call can be repeated.
func (t *Target) DeleteAll(ctx context.Context, names []string) error {
	for _, name := range names {
		if name = t.locate(name); !fs.ValidPath(name) {
			return fmt.Errorf("target %s: invalid object name %q", t.url, name)
		}
	}
	for batch := range slices.Chunk(names, maxDeleteBatch) {
		err := t.deleteBatch(ctx, batch)
		if errors.Is(err, errNoBatch) {
			err = t.deleteEach(ctx, batch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *Target) deleteBatch(ctx context.Context, names []string) error {
	deleter, ok := t.backend.(batchDeleter)
	if !ok {
		return errNoBatch
	}
	located := make([]string, len(names))
	for i, name := range names {
		located[i] = t.locate(name)
	}
	_, err := call(ctx, t, "remove", ".", 0, func(ctx context.Context) (any, error) {
		return nil, deleter.deleteBatch(ctx, located)
	})
	return err
}

func (t *Target) deleteEach(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := t.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
