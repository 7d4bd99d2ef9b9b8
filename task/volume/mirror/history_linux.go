package mirror

import (
	"context"
	"errors"
	"io"

	"shoal/task/volume/tree"
)

// ErrOutdated means that a transfer with SendOptions.Verify has found a replica that differs from the last transfer.
var ErrOutdated = errors.New("the volume replica does not have the data of the last transfer")

// History is what a sender remembers of its last transfer to one replica. The zero value is ready to use.
type History struct {
	// Hashes, if set, spares the sender from reading the ranges that were not written.
	Hashes *tree.HashCache

	sent     index       // the index that the replica has if it has committed the transfer
	checked  []tree.File // the files of sent, with the newest stamps
	warnings []string
}

// Index returns the checksum for Replica.WriteIndexUnless, or 0 before the first transfer.
func (h *History) Index() uint64 { return h.sent.sum }

func (h *History) record(s tree.Snapshot, maxPath int) {
	h.sent = index{files: s.Files, maxPath: maxPath}
	h.sent.sum, _ = h.sent.write(io.Discard) // Discarding cannot fail.
	h.checked = s.Files
	h.warnings = s.Warnings
}

// Unchanged reports whether dir still has the content that was last sent. It needs neither a pause nor the replica.
func (h *History) Unchanged(ctx context.Context, dir string) (bool, error) {
	options := tree.Options{Known: h.checked, Hashes: h.Hashes, SkipUnsupported: true, Limits: h.sent.limits()}
	files, ok, err := tree.Unchanged(ctx, dir, options)
	if ok {
		h.checked = files
	}
	return ok, err
}
