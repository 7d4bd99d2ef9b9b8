package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestCheapestSafeCluster loses one of two servers, beside a third manager that runs no tasks.
func TestCheapestSafeCluster(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 3, 0)
	lost, remaining, small := bed.Host(0), bed.Host(1), bed.Host(2)
	testbed.Must(t, lost.Shoal("node", "update", "--availability", "drain", small.Name))
	testbed.Must(t, lost.Shoal("node", "update", "--availability", "pause", remaining.Name))
	create(t, lost, "--name", "db", "--mount", "src=data,dst=/data,volume-label=shoal.ha=true", testbed.WebV1)
	testbed.Must(t, lost.Shoal("node", "update", "--availability", "active", remaining.Name))
	if err := os.WriteFile(volumeFile(lost, "data", "order"), []byte("42"), 0o644); err != nil {
		t.Fatal(err)
	}
	written := time.Now()
	volumeIs(t, small, "data", func(s api.VolumeStatus) bool {
		return len(s.Copies) == 1 && s.Copies[0].Node == remaining.Name && s.Copies[0].At.After(written)
	})
	// The exit code depends on the checks of the test machine.
	findings := func() string { return small.Shoal("doctor", "--format", "{{.Check}} {{.Level}} {{.Text}}").Stdout }
	contains(t, findings(), fmt.Sprintf("failover ok if %s dies, db would be down for about", lost.Name))

	cutPower(t, lost)
	volumeIs(t, small, "data", func(s api.VolumeStatus) bool { return s.Node == remaining.Name && s.State == "ready" && !s.Starting })
	contains(t, testbed.Must(t, small.Shoal("exec", "db", "cat", "/data/order")), "42")
	if containers := testbed.Must(t, small.EngineDocker("ps", "--quiet")); containers != "" {
		t.Errorf("the third manager runs the containers %s", containers)
	}
	contains(t, findings(), fmt.Sprintf("failover warn if %s dies, the cluster would have no leader, and db would stay down", remaining.Name))
}
