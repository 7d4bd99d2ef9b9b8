package e2e

import (
	"maps"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestAddressChangesWhileRunning gives a worker, and then the only manager, a new IP address, as DHCP would.
// Both nodes must switch to the new address without restarting their daemons or containers, even though the
// manager was initialized with an explicit IP address.
func TestAddressChangesWhileRunning(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	manager, worker := bed.Host(0), bed.Host(1)
	testbed.Must(t, manager.Shoal("swarm", "init", "--advertise-addr", manager.IP.String()))
	join(t, manager, worker, "worker")
	create(t, manager, "--name", "web", "--mode", "global", "--publish", "8080:80", "--env", "TASK={{.Task.ID}}", testbed.WebV1)
	reached(t, bed, "8080", 2)
	before := ids(t, manager, "web")
	for _, h := range []*testbed.Host{worker, manager} {
		readdress(t, h)
		known(t, manager, bed.Hosts()...)
		reached(t, bed, "8080", 2)
	}
	if after := ids(t, manager, "web"); !maps.Equal(after, before) {
		t.Errorf("the tasks were %v, and are %v", before, after)
	}
}

// TestReconnectAfterRestore tests reconnecting a worker behind NAT that joined by its manager's IP address,
// after the manager was restored from a backup at a different IP address.
func TestReconnectAfterRestore(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 3)
	lost, worker, fresh := bed.Host(0), bed.Host(1), bed.Host(2)
	testbed.Behind(t, testbed.PortRestricted, worker)
	testbed.Must(t, lost.Shoal("swarm", "init", "--wireguard"))
	join(t, lost, worker, "worker")
	dir := t.TempDir()
	stack{dir: dir, m: lost}.write(t, "passphrase", "correct horse\n")
	file, secret := filepath.Join(dir, "cluster.backup"), filepath.Join(dir, "passphrase")
	testbed.Must(t, lost.Shoal("backup", "save", "--passphrase-file", secret, file))
	do(t, lost.Crash)

	addr := fresh.IP.String() + ":2377"
	testbed.Must(t, fresh.Shoal("swarm", "init", "--wireguard"))
	// the node at addr belongs to a different cluster
	refused(t, worker.Shoal("swarm", "reconnect", addr), "cannot reconnect to "+addr, "certificate")
	testbed.Must(t, fresh.Shoal("swarm", "leave", "--force"))

	said := testbed.Must(t, fresh.Shoal("backup", "restore", "--passphrase-file", secret, file))
	contains(t, said, "cannot reach 1 node: "+worker.Name+".", "shoal swarm reconnect "+addr)
	testbed.Must(t, worker.Shoal("swarm", "reconnect", addr))
	create(t, fresh, "--name", "web", "--constraint", "node.hostname=="+worker.Name, testbed.WebV1)
	hasRoles(t, fresh, map[string]string{fresh.Name: "Ready Leader", worker.Name: "Ready"})
}
