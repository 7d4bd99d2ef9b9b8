package volume

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/shrink"
	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"record": new(record), "offer": new(offer), "receipt": new(receipt),
		"point-offer": new(pointOffer), "point-receipt": new(pointReceipt),
		"shrink": new(shrink.Event), "shrink-names": []string{cloneDir, shrinkFile},
		"names": []string{copyPrefix, restorePrefix, ownerLabel, dataDir, leftFile, arrivedFile, recordFile, trashFile, versionFile},
	})
}
