package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	shoalrelease "github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/releasetest"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestPackageUpgradeByLastClient has the client of the last release run and follow the upgrade of three managers and a
// worker under load. The worker's upgrade fails at first, which must not keep the managers from converting their data.
func TestPackageUpgradeByLastClient(t *testing.T) {
	b := newSSHBed(t, 4, testbed.MakeSystem)
	h1, worker := b.machines[0], b.machines[3]
	manifest := shoalrelease.Manifest{Version: releasetest.LastNumber, DataFormat: releasedDataFormat}
	old, _ := b.repack(t, manifest, "cp "+buildReleased(t)+" usr/bin/shoal")
	next := filepath.Join(b.shared, "next")
	run(t, b.shared, "cp", "-r", b.dist, next)
	b.onAll(t, "dpkg -i "+old+"/*.deb; cp /usr/bin/shoal /root/shoal")
	h1.sh(t, "shoal swarm init; shoal swarm update --node-down-after 60s")
	for i, role := range []string{"manager", "manager", "worker"} {
		b.machines[i+1].sh(t, "shoal swarm join --token "+h1.sh(t, "shoal swarm join-token -q "+role)+" "+h1.IP.String())
	}
	for _, m := range b.machines {
		testbed.AddImages(t, m.Host)
	}
	create(t, h1.Host, "--name", "web", "--replicas", "4", "--publish", "8080:80", testbed.WebV1)
	served(t, b.Client(), url(h1.Host, "8080"), 4)

	oldClient := func(args string) testbed.Result { return h1.try("/root/shoal " + args) }
	upgrade := func() testbed.Result {
		testbed.Eventually(t, patience, func() error { return oldClient("swarm upgrade --dry-run " + next).Err() })
		return oldClient("swarm upgrade --yes --timeout 3m " + next)
	}
	const containers = "docker -H unix:///run/docker.sock ps -q"
	before := b.onAll(t, containers)
	load := startLoad(t, b.Client(), url(h1.Host, "8080"))

	const broken = "/etc/systemd/system/shoal.service.d"
	worker.sh(t, "mkdir "+broken+`; printf '[Service]\nExecStartPre=/bin/sh -c "shoal --version | grep -F `+releasetest.LastNumber+`"\n' >`+
		broken+"/broken.conf; systemctl daemon-reload")
	refused(t, upgrade(), "node h4", "has returned to version "+releasetest.LastNumber)
	converted := fmt.Sprintf(`grep '"Format": %d,' /var/lib/shoal/node.json`, shoalrelease.DataFormat)
	for _, m := range b.machines[:3] {
		testbed.Eventually(t, patience, func() error { return m.try(converted).Err() })
	}

	worker.sh(t, "rm -r "+broken+"; systemctl daemon-reload")
	contains(t, testbed.Must(t, upgrade()), "h4: done", "is complete")
	load.unharmed(t)
	if after := b.onAll(t, containers); after != before {
		t.Errorf("the containers have changed from %q to %q", before, after)
	}
	if nodes := testbed.Must(t, oldClient("node ls")); strings.Count(nodes, shoalrelease.Number) != len(b.machines) {
		t.Errorf("not all nodes run %s:\n%s", shoalrelease.Number, nodes)
	}
	refused(t, oldClient("swarm upgrade --yes --allow-downgrade "+old), "data in a newer format", "restore a backup")
}
