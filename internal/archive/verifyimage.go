package archive

import (
	"cmp"
	"context"
	"errors"

	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

func (a *archive) VerifyImage(ctx context.Context, snapshot string, limit uint64) error {
	r, err := a.repository(ctx, backup.ImagesName)
	if r == nil {
		return cmp.Or(err, errors.New("the target has no images"))
	}
	_, _, err = r.Verify(target.WithLimit(ctx, int64(limit)), snapshot, backup.ReadOptions{})
	return err
}
