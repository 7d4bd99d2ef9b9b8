package remote

import (
	"context"
	"io"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/tunnel"
)

// importStallTimeout ends an import whose client sends nothing, because the import holds the lock of its volume.
const importStallTimeout = 5 * time.Minute

// importVolume creates a volume from the archive that a client sends.
func (n *Node) importVolume(ctx context.Context, v api.JobVolume, in io.ReadCloser, w io.Writer) error {
	if _, err := w.Write(nil); err != nil { // The first write accepts the request.
		return err
	}
	stream := tunnel.Node(in, w)
	defer stream.Close()
	return stream.Finish(0, n.Volumes.Import(ctx, v, importReader{stream}))
}

// importReader closes its stream if a read takes longer than importStallTimeout.
type importReader struct{ stream *tunnel.Stream }

func (r importReader) Read(p []byte) (int, error) {
	defer time.AfterFunc(importStallTimeout, r.stream.Close).Stop()
	return r.stream.Read(p)
}
