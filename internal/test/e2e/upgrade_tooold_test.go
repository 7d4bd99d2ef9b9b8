package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/releasetest"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestNodeTooOld skips a release when it upgrades a manager, and leaves the worker behind. The worker must be refused
// with a reason, keep its container, and work again after its own upgrade.
func TestNodeTooOld(t *testing.T) {
	if rounds(t, 0) == 0 {
		t.Skip("builds the release before the last one: set " + soakEnv)
	}
	bed := swarmOf(t, 1, 1, testbed.WithBinary(buildCommit(t, releasetest.TooOldCommit)))
	manager, worker := bed.Host(0), bed.Host(1)
	create(t, manager, "--name", "far", "--constraint", "node.hostname=="+worker.Name, testbed.WebV1)
	far := mustLive(t, worker, "far")
	oldClient, newClient := manager.ShoalBinary(), testbed.Binary(t)
	for _, command := range []string{"node ls", "ps", "env ls --stack shop", "service rm far"} {
		r := manager.Run(t.Context(), append([]string{newClient}, strings.Fields(command)...)...)
		refused(t, r, "to "+releasetest.LastNumber+" first")
	}
	runClient(t, newClient, manager, "version")

	do(t, manager.StopShoal)
	manager.Install(newClient)
	do(t, startShoal(manager))
	hasReason := func(line string) bool { return strings.Contains(line, "upgrade it to "+releasetest.LastNumber) }
	testbed.Eventually(t, patience, func() error {
		if !slices.ContainsFunc(logLines(t, worker), hasReason) {
			return errors.New("the worker's log does not say why it is refused")
		}
		if nodes := manager.Shoal("node", "ls").Stdout; !strings.Contains(nodes, "Down") {
			return errors.New(nodes)
		}
		return nil
	})
	untouched(t, worker, "far", far)
	refused(t, manager.Run(t.Context(), oldClient, "service", "rm", "far"), "too old")

	u := &upgrade{hosts: bed.Hosts(), managers: []*testbed.Host{manager}}
	u.restart(t, newClient, worker)
	update(t, manager, "--force", "far")
}
