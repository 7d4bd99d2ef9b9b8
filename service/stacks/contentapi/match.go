package contentapi

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// match serves endpoint.MatchContent. Equal files can have different blobs, because the output of gzip depends on the
// version of Go and on the processor.
func match(ctx context.Context, c *control.Control, stack string, q endpoint.ContentComparison) ([]api.Blob, error) {
	if err := c.May(access.Update, access.Secrets, "with project files", stack); err != nil {
		return nil, err
	}
	if err := validate(api.Content{Blobs: q.Unpacked}); err != nil {
		return nil, err
	}
	none := []api.Blob{}
	deployed := none
	for _, name := range q.Secrets {
		f, ok := c.View().Secrets.One(store.ByName, name)
		if !ok || f.Content == nil || f.Content.Stack != stack || len(deployed) >= len(q.Unpacked) {
			return none, nil
		}
		deployed = append(deployed, f.Content.Blobs...)
	}
	if len(deployed) != len(q.Packed) || len(deployed) != len(q.Unpacked) {
		return none, nil
	}
	for i, blob := range deployed {
		if blob != q.Packed[i] && !unpacksTo(ctx, c.Content, stack, blob, q.Unpacked[i]) {
			return none, nil
		}
	}
	return deployed, nil
}

// unpacksTo reports whether a stored blob has the wanted data after decompression. A blob that cannot be read does not,
// so that a deployment replaces it.
func unpacksTo(ctx context.Context, blobs control.ContentStore, stack string, blob, want api.Blob) bool {
	var packed bytes.Buffer
	if err := blobs.Copy(ctx, &packed, stack, blob); err != nil {
		return false
	}
	unpacker, err := gzip.NewReader(&packed)
	if err != nil {
		return false
	}
	data, err := io.ReadAll(io.LimitReader(unpacker, want.Size+1))
	return err == nil && api.BlobOf(data) == want
}
