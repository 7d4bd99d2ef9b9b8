package doctor

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"finding":     new(Finding),
		"paths-check": CheckPaths,
		"levels":      []Level{OK, Warn, Fail},
		"checks": []string{
			CheckCluster, CheckEngine, CheckKernel, CheckDisk, CheckCertificate, CheckReach,
			CheckClock, CheckRaft, CheckNodes, CheckEncryption, CheckDrift, CheckPorts,
		},
	})
}
