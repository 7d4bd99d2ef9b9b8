package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestNodeTooOld upgrades the manager of a cluster of release 0.4.0, but not its worker. The worker must be refused
// with a reason, keep its container, and work again after its own upgrade. The new client must refuse the old
// leader, and the old client must work with the new leader.
func TestNodeTooOld(t *testing.T) {
	if rounds(t, 0) == 0 {
		t.Skip("builds release 0.4.0: set " + soakEnv)
	}
	bed := swarmOf(t, 1, 1, testbed.WithBinary(buildCommit(t, release04)))
	manager, worker := bed.Host(0), bed.Host(1)
	create(t, manager, "--name", "far", "--constraint", "node.hostname=="+worker.Name, testbed.WebV1)
	far := mustLive(t, worker, "far")
	oldClient, newClient := manager.ShoalBinary(), testbed.Binary(t)
	for _, command := range []string{"node ls", "ps", "env ls --stack shop", "service rm far"} {
		refused(t, manager.Run(t.Context(), append([]string{newClient}, strings.Fields(command)...)...), "to 0.5.0 first")
	}
	contains(t, runClient(t, newClient, manager, "version"), "0.4.0")

	do(t, manager.StopShoal)
	manager.Install(testbed.Binary(t))
	do(t, startShoal(manager))
	testbed.Eventually(t, patience, func() error {
		if !slices.ContainsFunc(logLines(t, worker), func(line string) bool { return strings.Contains(line, "upgrade it to 0.5.0") }) {
			return errors.New("the worker's log does not say why it is refused")
		}
		if nodes := manager.Shoal("node", "ls").Stdout; !strings.Contains(nodes, "Down") {
			return errors.New(nodes)
		}
		return nil
	})
	untouched(t, worker, "far", far)
	contains(t, testbed.Must(t, manager.Shoal("swarm", "maintenance")), "Cluster version: 0.5")

	u := &upgrade{hosts: bed.Hosts(), managers: []*testbed.Host{manager}}
	u.restart(t, testbed.Binary(t), worker)
	update(t, manager, "--force", "far")
	useStacks(t, oldClient, manager, "old")
}
