package contentapi

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
	"github.com/shoal-cluster/shoal/service/control"
)

// match serves endpoint.MatchContent. Equal files can have different blobs, because archives have owners and modes, and
// because the output of gzip depends on the version of Go and on the processor.
func match(ctx context.Context, c *control.Control, stack string, q endpoint.ContentComparison) (api.ProjectArchive, error) {
	var none, deployed api.ProjectArchive
	if err := c.May(access.Update, access.Secrets, "with project files", stack); err != nil {
		return none, err
	}
	for _, name := range q.Secrets {
		f, ok := c.View().Secrets.One(store.ByName, name)
		if !ok || f.Content == nil || f.Content.Stack != stack || len(deployed.Blobs) > api.MaxProjectEntries {
			return none, nil
		}
		deployed.Blobs = append(deployed.Blobs, f.Content.Blobs...)
	}
	if slices.Equal(deployed.Blobs, q.Packed) {
		return deployed, nil
	}
	summary, err := projectdir.Summarize(func(w io.Writer) error {
		for _, part := range deployed.Blobs {
			if err := unpack(ctx, w, c.Content, stack, part, api.MaxProjectPart); err != nil {
				return err
			}
		}
		return nil
	})
	// An archive that cannot be read does not match, so that a deployment replaces it.
	if err == nil && summary.Digest == q.Files {
		deployed.Entries = summary.Entries
		return deployed, nil
	}
	return none, ctx.Err()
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
