package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// The steps in this file follow the guide nodes.md. The hosts have no sshd, so they join without "shoal node add".

var shopVolumes = []string{"shop_data", "shop_uploads"}

// sshSubstitute connects a login to the daemon of a testbed host, as "ssh OPTIONS -- IP shoal system dial-stdio" would.
const sshSubstitute = `#!/bin/sh
while [ "$1" != -- ]; do shift; done
exec %q --host "unix://$HOME/$2.sock" system dial-stdio
`

// homeWithSSH creates the owner's home directory with sshSubstitute, and returns the variables that select both.
func homeWithSSH(t *testing.T, bed *testbed.Bed) (exports string) {
	t.Helper()
	home := t.TempDir()
	script := fmt.Sprintf(sshSubstitute, bed.Host(0).ShoalBinary())
	if err := os.WriteFile(filepath.Join(home, "ssh"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, h := range bed.Hosts() {
		if err := os.Symlink(h.Socket(), filepath.Join(home, h.IP.String()+".sock")); err != nil {
			t.Fatal(err)
		}
	}
	return fmt.Sprintf(`export HOME=%q; PATH="$HOME:$PATH"; `, home)
}

// logIn saves the login "prod" for the oldest running server. "shoal node add" saves the same kind of login.
func (o *shopOwner) logIn(t *testing.T) {
	o.must(t, "shoal login --name prod ssh://root@"+o.servers[0].IP.String())
}

func (o *shopOwner) addTwoServers(t *testing.T) error {
	o.addServer(t, o.bed.Host(1), "worker")
	o.addServer(t, o.bed.Host(2), "worker")
	if err := o.expect(t, 0, "shoal node promote h2 h3"); err != nil {
		return err
	}
	o.awaitManagers(t)
	o.logIn(t)
	return nil
}

func (o *shopOwner) addServer(t *testing.T, server *testbed.Host, role string) {
	join(t, o.servers[0], server, role)
	o.servers = append(o.servers, server)
}

// awaitManagers waits until all nodes are managers that can run tasks. A node is ready before its engine answers, and
// says so in its status message.
func (o *shopOwner) awaitManagers(t *testing.T) {
	testbed.Eventually(t, patience, func() error {
		nodes, err := listNodes(o.servers[0])
		if err != nil {
			return err
		}
		for _, n := range nodes {
			canRunTasks := n.Status.State == swarm.NodeStateReady && n.Status.Message == ""
			isManager := n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable
			if !canRunTasks || !isManager {
				return fmt.Errorf("node %s has the status %+v, and as a manager %+v", n.Description.Hostname, n.Status, n.ManagerStatus)
			}
		}
		return nil
	})
}

// cutPower disconnects all the hosts before it crashes them, so that no other host sees a connection close.
func cutPower(t *testing.T, hosts ...*testbed.Host) {
	t.Helper()
	for _, h := range hosts {
		if err := h.LinkDown(); err != nil {
			t.Fatal(err)
		}
	}
	for _, h := range hosts {
		do(t, h.Crash)
	}
}

// loseFirstServer loses the server that has all the data. The shop must come back automatically, and may lose only the
// orders that shoal had not reported as replicated.
func (o *shopOwner) loseFirstServer(t *testing.T) error {
	lost := o.servers[0]
	replicated := time.Now()
	isCurrent := func(replica api.CopyStatus) bool { return replica.At.After(replicated) }
	for _, volume := range shopVolumes {
		volumeIs(t, lost, volume, func(s api.VolumeStatus) bool {
			return s.Node == lost.Name && slices.ContainsFunc(s.Copies, isCurrent)
		})
	}
	cutPower(t, lost)
	o.customer.allowLossSince(replicated)
	o.servers = o.servers[1:]

	for _, volume := range shopVolumes {
		volumeIs(t, o.servers[0], volume, func(s api.VolumeStatus) bool { return s.Node != lost.Name })
	}
	o.awaitServices(t)
	return nil
}

// awaitServices waits for all tasks after their volumes have changed nodes. Commands for volumes wait only for one task.
func (o *shopOwner) awaitServices(t *testing.T) {
	for name, replicas := range map[string]int{"shop_db": 1, "shop_web": 2, "shop_worker": 1} {
		testbed.Eventually(t, patience, running(t, o.servers[0], name, replicas))
	}
	// The managers may still have counted the tasks of a lost server.
	testbed.Eventually(t, patience, func() error { return o.checkVersion(t, "shop", o.productionVersion) })
}

// bringBackFirstServer boots the lost server with its outdated data, and moves the current data back to it.
func (o *shopOwner) bringBackFirstServer(t *testing.T) error {
	first := o.bed.Host(0)
	if err := first.LinkUp(); err != nil {
		return err
	}
	do(t, first.Boot)
	o.servers = slices.Insert(o.servers, 0, first)
	o.awaitManagers(t)
	for _, volume := range shopVolumes {
		// The server first sets its outdated data aside under another name.
		isInPlace := func(old api.FormerStatus) bool { return old.Volume == volume }
		volumeIs(t, first, volume, func(s api.VolumeStatus) bool { return !slices.ContainsFunc(s.Former, isInPlace) })
	}
	if err := o.expect(t, 0, "shoal volume move shop_data h1 && shoal volume move --all shop_uploads h1"); err != nil {
		return err
	}
	o.awaitServices(t)
	return nil
}

// retireFirstServer replaces the server that has all the data, and at which the owner has logged in.
func (o *shopOwner) retireFirstServer(t *testing.T) error {
	o.addServer(t, o.bed.Host(3), "manager")
	o.awaitManagers(t)
	o.must(t, "shoal --context prod node update --availability drain --wait --move-volumes h1")
	// The server still has the data that the failover has replaced.
	for _, volume := range shopVolumes {
		for _, old := range volumeIs(t, o.servers[1], volume, func(api.VolumeStatus) bool { return true }).Former {
			if old.Node == "h1" && old.Volume != volume {
				o.must(t, "shoal --context prod volume rm "+old.Volume)
			}
		}
	}
	o.must(t, "shoal --context prod node demote h1")
	o.must(t, "shoal swarm leave")
	o.servers = o.servers[1:]
	o.awaitServices(t)
	return o.expect(t, 0, "shoal --context prod node rm h1")
}
