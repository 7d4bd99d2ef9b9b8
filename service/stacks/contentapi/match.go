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
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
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
		if !ok || f.Content == nil || f.Content.Stack != stack || len(deployed) > api.MaxProjectEntries {
			return none, nil
		}
		deployed = append(deployed, f.Content.Blobs...)
	}
	if q.Files != "" && hasFiles(ctx, c.Content, stack, deployed, q.Files) {
		return deployed, nil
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
	var data bytes.Buffer
	err := unpack(ctx, &data, blobs, stack, blob, want.Size+1)
	return err == nil && api.BlobOf(data.Bytes()) == want
}

// hasFiles reports whether the stored parts of an archive have a projectdir.FilesDigest.
func hasFiles(ctx context.Context, blobs control.ContentStore, stack string, parts []api.Blob, want string) bool {
	digest, err := projectdir.FilesDigest(func(w io.Writer) error {
		for _, part := range parts {
			if err := unpack(ctx, w, blobs, stack, part, api.MaxProjectPart); err != nil {
				return err
			}
		}
		return nil
	})
	return err == nil && digest == want
}

// unpack writes at most limit bytes of a blob's decompressed data.
func unpack(ctx context.Context, w io.Writer, blobs control.ContentStore, stack string, blob api.Blob, limit int64) error {
	var packed bytes.Buffer
	if err := blobs.Copy(ctx, &packed, stack, blob); err != nil {
		return err
	}
	unpacker, err := gzip.NewReader(&packed)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, io.LimitReader(unpacker, limit))
	return err
}
