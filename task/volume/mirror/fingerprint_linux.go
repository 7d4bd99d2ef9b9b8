package mirror

import (
	"context"
	"fmt"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Fingerprint identifies the names, metadata and content of the files in a complete replica. It reads no file.
func (r *Replica) Fingerprint() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return formatFingerprint(r.index.files.Totals())
}

// FingerprintOf reads a directory that nothing writes to, and returns the Fingerprint that its replica would have. Equal
// directories can have different fingerprints if their files have different holes.
func FingerprintOf(ctx context.Context, dir string) (string, error) {
	var blocks blockReader
	hash := func(ctx context.Context, c *tree.Content) ([]tree.Extent, error) {
		return blocks.read(ctx, c, func([]tree.Extent, []byte) error { return nil })
	}
	snapshot, err := tree.Capture(ctx, dir, tree.Options{Store: hash})
	if err != nil {
		return "", err
	}
	var totals tree.Totals
	for i := range snapshot.Files {
		totals.Add(&snapshot.Files[i])
	}
	return formatFingerprint(totals), nil
}

func formatFingerprint(t tree.Totals) string {
	return fmt.Sprintf("%d-%d-%016x", t.Entries, t.Bytes, t.Sum)
}
