package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/service/health"
)

func TestOnlyOneHistoryIsThisCluster(t *testing.T) {
	original, restored := backupAt(t, "2026-05-01 01"), backupAt(t, "2026-05-02 01")
	restored.RestoredAt = []time.Time{original.At().Add(time.Hour)}
	for _, b := range []Backup{original, restored} {
		text := health.DescribeHistory(new(b.summary(restored.history())))
		if strings.Contains(text, "this cluster") != (b.ID == restored.ID) {
			t.Errorf("the restored cluster shows the history of backup %s as %q", b.ID, text)
		}
	}
}
