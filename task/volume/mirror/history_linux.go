package mirror

import (
	"cmp"
	"context"
	"errors"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// ErrOutdated means that a transfer with SendOptions.Verify has found a replica that differs from the last transfer.
var ErrOutdated = errors.New("the volume replica does not have the data of the last transfer")

// History is what a sender remembers of its last transfer to one replica. The zero value is ready to use.
type History struct {
	// Hashes, if set, spares the sender from reading the ranges that were not written.
	Hashes *tree.HashCache
	// Baseline has the files that the replica has if it has committed the transfer.
	Baseline tree.Baseline

	warnings []string
}

// Index returns the fingerprint for Replica.WriteIndex.
func (h *History) Index() uint64 { return fingerprint(h.Baseline.Files()) }

// adopt makes the history describe the files of a replica, and reports whether it has done so before.
func (h *History) adopt(replica *index) (wasCurrent bool) {
	if cmp.Or(replica.omitted, fingerprint(&replica.files)) == h.Index() {
		return true
	}
	h.Baseline.Reset(&replica.files)
	return false
}

// Unchanged reports whether dir still has the content that was last sent. It needs neither a pause nor the replica.
func (h *History) Unchanged(ctx context.Context, dir string) (bool, error) {
	return tree.Unchanged(ctx, dir, tree.Options{Baseline: &h.Baseline, Hashes: h.Hashes, SkipUnsupported: true, MaxName: maxName})
}
