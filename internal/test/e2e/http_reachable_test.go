package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// nodeReportsReachability checks what a worker with routes tells doctor and load balancers. It drains the worker.
func nodeReportsReachability(t *testing.T, manager, worker, outside *testbed.Host) {
	// A rule on the other node stands for a provider's firewall, which the worker cannot read.
	testbed.Must(t, manager.Run(t.Context(), "iptables", "-I", "OUTPUT", "-d", worker.IP.String(), "-p", "tcp", "--dport", "443", "-j", "REJECT"))
	testbed.Eventually(t, patience, func() error {
		findings, _, err := diagnosis(worker)
		levels := map[string]doctor.Level{}
		for _, f := range findings {
			levels[f.Subject] = f.Level
		}
		if err == nil && (levels["containers"] != doctor.OK || levels["443/tcp"] != doctor.Warn || levels["80/tcp"] == doctor.Warn) {
			return fmt.Errorf("the findings are %+v", findings)
		}
		return err
	})
	testbed.Must(t, manager.Run(t.Context(), "iptables", "-D", "OUTPUT", "1"))

	healthIs := func(want int) {
		testbed.Eventually(t, patience, func() error {
			if got, _, _ := page(t, outside.HTTP(), "http://"+worker.IP.String()+api.HealthPath); got != want {
				return fmt.Errorf("status %d, want %d", got, want)
			}
			return nil
		})
	}
	healthIs(http.StatusOK)
	testbed.Must(t, manager.Shoal("node", "update", "--availability", "drain", worker.Name))
	healthIs(http.StatusServiceUnavailable)
	testbed.Must(t, manager.Shoal("node", "update", "--availability", "active", worker.Name))
	healthIs(http.StatusOK)
}
