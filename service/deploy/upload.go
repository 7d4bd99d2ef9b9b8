package deploy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/service/compose"
)

const (
	// uploadsAtOnce is the number of parts that travel at the same time, which hides the round trips.
	uploadsAtOnce = 4
	// uploadRounds limits how often the leader is asked what it still needs. A new leader may not have all earlier uploads.
	uploadRounds = 6
)

// uploadFiles sends the parts of the project files that the managers do not have, and returns when they are durable. It
// changes nothing that a user can see: the managers remove parts that no secret refers to.
func (d *deployment) uploadFiles(ctx context.Context) error {
	// Usually the managers have everything, which takes one round trip to find out.
	isComplete := make([]bool, len(d.stack.Uploads))
	var checks []func() error
	for i, upload := range d.stack.Uploads {
		checks = append(checks, func() error {
			missing, err := d.Cluster.KeepContent(ctx, d.stack.Name, upload.Blobs())
			isComplete[i] = err == nil && len(missing) == 0
			return err
		})
	}
	_ = client.Together(checks...) // upload asks again, and reports an error that lasts.
	for i, upload := range d.stack.Uploads {
		if isComplete[i] {
			continue
		}
		if err := d.upload(ctx, upload); err != nil {
			return fmt.Errorf("send the project files %s: %w", upload.Path, err)
		}
	}
	return nil
}

func (d *deployment) upload(ctx context.Context, upload compose.Upload) error {
	var err error
	for round := range uploadRounds {
		if err != nil && !notify.Sleep(ctx, reconcile.Delay(250*time.Millisecond, 4*time.Second, round)) {
			break
		}
		var missing []api.Blob
		if missing, err = d.Cluster.KeepContent(ctx, d.stack.Name, upload.Blobs()); err == nil && len(missing) == 0 {
			return nil
		}
		if err == nil {
			err = d.uploadParts(ctx, upload, missing)
		}
		// Both requests can be repeated, also if the leader was lost before it answered.
		if err != nil && !errdefs.IsUnavailable(err) && !errdefs.IsUnknown(err) {
			break
		}
	}
	return cmp.Or(err, errors.New("the leader has changed too often: try again"))
}

func (d *deployment) uploadParts(ctx context.Context, upload compose.Upload, blobs []api.Blob) error {
	sending, ctx := errgroup.WithContext(ctx)
	sending.SetLimit(uploadsAtOnce)
	readErr := upload.Read(blobs, func(blob api.Blob, data []byte) error {
		sending.Go(func() error {
			params := endpoint.UploadParams{Digest: blob.Digest, Size: strconv.FormatInt(blob.Size, 10)}
			_, err := d.Cluster.UploadContent(ctx, d.stack.Name, params, bytes.NewReader(data))
			return err
		})
		return ctx.Err()
	})
	return cmp.Or(sending.Wait(), readErr)
}
