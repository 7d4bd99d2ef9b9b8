package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// upgradeVersion is the number under which the tests build this source as a later release.
	upgradeVersion = "99.0.0"
	// upgradePackagesEnv names a directory with that release, so that a test does not have to build it.
	upgradePackagesEnv = "SHOAL_UPGRADE_PACKAGES"
	maintenanceTime    = 10 * time.Minute
	// ownSocket begins a script whose clients use only the daemon of their test machine.
	ownSocket = "export DOCKER_HOST=unix:///run/shoal.sock; "
)

// fleet is a swarm of machines with systemd. Only such machines may be upgraded or rebooted: other test hosts share
// their programs with the real machine.
type fleet struct {
	nodes  []machine
	client *testbed.Host
	// dir has the signed release "next", its key "key.pub", and the unrelated key "other.pub".
	dir string
}

// newFleet installs shoal on one machine for each kind of file. The first three machines are managers.
func newFleet(t *testing.T, kinds ...release.Kind) fleet {
	packages := os.Getenv(packagesEnv)
	if packages == "" {
		t.Skip("installs packages: make test-packages")
	}
	platform, err := release.PlatformOf("linux", runtime.GOARCH)
	if err != nil {
		t.Fatal(err)
	}
	f := fleet{dir: t.TempDir()}
	if built := os.Getenv(upgradePackagesEnv); built != "" {
		output(t, "cp", "-r", built, f.dir+"/next")
	} else {
		output(t, "make", "-s", "-C", "../../..", "package", "VERSION="+upgradeVersion, "DIST="+f.dir+"/next", "ARCHS="+platform.Arch)
	}
	f.newKey(t, "other.pub")
	f.index(t, "next", upgradeVersion, release.DataFormat, f.newKey(t, "key.pub"))

	bed, hosts := testbed.StartMachines(t, len(kinds), newDebian(t), packages, f.dir)
	f.client = bed.Client()
	install := map[release.Kind]string{
		release.Deb:     "dpkg -i %s",
		release.RPM:     "rpm --install --nodeps %s",
		release.Archive: "tar -C / --no-overwrite-dir -xzf %s; /usr/lib/shoal/service start",
	}
	for i, h := range hosts {
		m := machine{Host: h, client: f.client}
		f.nodes = append(f.nodes, m)
		checkIsolated(t, m)
		m.sh(t, fmt.Sprintf(install[kinds[i]], filepath.Join(packages, release.FileName(release.Number, platform, kinds[i]))))
		testbed.Eventually(t, patience, func() error { return m.EngineDocker("version").Err() })
		testbed.AddImages(t, h)
		if i == 0 {
			m.sh(t, ownSocket+"shoal swarm init")
			continue
		}
		role := "manager"
		if i >= 3 {
			role = "worker"
		}
		m.sh(t, ownSocket+"shoal swarm join --token "+f.nodes[0].sh(t, ownSocket+"shoal swarm join-token -q "+role)+" "+hosts[0].IP.String())
	}
	f.awaitReady(t)
	return f
}

// checkIsolated stops the test unless the machine has its own processes and files.
func checkIsolated(t testing.TB, m machine) {
	for _, probe := range []string{"readlink /proc/self/ns/pid", "stat -c %d:%i /usr/bin", "stat -c %d:%i /etc", "stat -c %d:%i /run"} {
		if m.sh(t, probe) == strings.TrimSpace(output(t, "sh", "-c", probe)) {
			t.Fatalf("%s is not isolated from the real machine: %q gives the same on both", m.Name, probe)
		}
	}
}

func (f fleet) newKey(t *testing.T, name string) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err == nil {
		err = os.WriteFile(filepath.Join(f.dir, name), pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func (f fleet) index(t *testing.T, name, version string, format int, key *ecdsa.PrivateKey) {
	if err := release.WriteIndex(filepath.Join(f.dir, name), release.Manifest{Version: version, DataFormat: format}, key); err != nil {
		t.Fatal(err)
	}
}

// shoal runs a command on the first machine, in the directory with the releases.
func (f fleet) shoal(args string) testbed.Result {
	return f.nodes[0].try(ownSocket + "cd " + f.dir + "; shoal " + args)
}

func (f fleet) must(t *testing.T, args string) string {
	t.Helper()
	out := testbed.Must(t, f.shoal(args))
	t.Logf("shoal %s\n%s", args, out)
	return out
}

func (f fleet) awaitReady(t *testing.T) {
	t.Helper()
	testbed.Eventually(t, patience, func() error { return f.shoal("node reboot --all --dry-run").Err() })
}

func (f fleet) awaitOutput(t *testing.T, args string, words ...string) {
	t.Helper()
	testbed.Eventually(t, maintenanceTime, func() error {
		if r := f.shoal(args); missing(r.Stdout+r.Stderr, words...) != "" {
			time.Sleep(time.Second) // The machines need the processors.
			return fmt.Errorf("shoal %s does not show %q: %s%s", args, words, r.Stdout, r.Stderr)
		}
		return nil
	})
}

// each runs a script on all machines, and returns the joined output.
func (f fleet) each(t *testing.T, script string) string {
	var all []string
	for _, m := range f.nodes {
		all = append(all, m.sh(t, script))
	}
	return strings.Join(all, " ")
}

func (f fleet) create(t *testing.T, args string) {
	testbed.Must(t, f.shoal("service create --update-monitor 300ms --no-resolve-image "+args+" "+testbed.WebV1))
}

// TestPackageMaintenance upgrades and reboots three managers and a worker.
func TestPackageMaintenance(t *testing.T) {
	f := newFleet(t, release.Deb, release.RPM, release.Archive, release.Deb)
	// On a busy machine, a restart may take longer than the default allows.
	f.must(t, "swarm update --node-down-after 60s")
	f.create(t, "--name web --replicas 4 --publish 8080:80")
	served(t, f.client, url(f.nodes[0].Host, "8080"), 4)
	t.Run("refusals", f.testRefusals)
	t.Run("upgrade", f.testUpgrade)
	f.must(t, "swarm update --node-down-after 0")
	t.Run("reboot", f.testReboot)
	t.Run("window", f.testWindow)
}

func (f fleet) testRefusals(t *testing.T) {
	first, worker := f.nodes[0], f.nodes[3]
	worker.sh(t, "systemctl stop shoal")
	refused(t, f.shoal("swarm upgrade -y next"), "node h4", "unreachable", "--skip")
	refused(t, f.shoal("node reboot -y --all"), "node h4", "unreachable")
	worker.sh(t, "echo SHOAL_MAINTENANCE=none >/etc/default/shoal; systemctl start shoal")
	f.awaitReady(t)
	contains(t, f.must(t, "swarm upgrade --dry-run next"), "Skipping h4", "SHOAL_MAINTENANCE=none")
	refused(t, f.shoal("node reboot -y h4"), "opted out")
	worker.sh(t, "rm /etc/default/shoal; systemctl restart shoal; apt-mark hold shoal")
	f.awaitReady(t)
	contains(t, f.must(t, "swarm upgrade --dry-run next"), "Skipping h4", "apt-mark hold")
	worker.sh(t, "apt-mark unhold shoal")

	const state = "systemctl show -P MainPID shoal; stat -c %i /usr/bin/shoal; ls -A /usr/bin | grep shoal"
	before := f.each(t, state)
	first.sh(t, "cd "+f.dir+`; cp -r next corrupt; for deb in corrupt/*.deb; do echo >>$deb; done
		mkdir foreign old; echo >foreign/shoal_`+upgradeVersion+`_armhf.deb`)
	f.index(t, "foreign", upgradeVersion, release.DataFormat, nil)
	f.index(t, "old", "0.2.0", 1, nil)
	refused(t, f.shoal("swarm upgrade -y --key other.pub next"), "signed with another key")
	refused(t, f.shoal("swarm upgrade -y --key key.pub corrupt"), "is corrupt")
	refused(t, f.shoal("swarm upgrade -y foreign"), "node h1", "architecture", "armhf")
	refused(t, f.shoal("swarm upgrade -y --allow-downgrade old"), "data in a newer format", "restore a backup")
	refused(t, f.shoal("swarm upgrade next"), "--yes")
	worker.sh(t, "mkdir -p /var/lib/shoal/content/upgrades; mount -t tmpfs -o size=1m full /var/lib/shoal/content/upgrades")
	refused(t, f.shoal("swarm upgrade -y next"), "node h4", "the disk is too full")
	worker.sh(t, "umount /var/lib/shoal/content/upgrades")
	contains(t, f.must(t, "swarm maintenance"), "No upgrade or reboot has run")
	if after := f.each(t, state); after != before {
		t.Errorf("refused upgrades have changed the machines from %q to %q", before, after)
	}
}

func (f fleet) testUpgrade(t *testing.T) {
	const containers = "docker -H unix:///run/docker.sock ps -q"
	worker, before := f.nodes[3], f.each(t, containers)
	var loads []*load
	for _, m := range f.nodes {
		loads = append(loads, startLoadEvery(t, f.client, url(m.Host, "8080"), 100*time.Millisecond))
	}

	// The new version cannot start on the worker. The managers change their leader, and no client is connected.
	worker.sh(t, `mkdir /etc/systemd/system/shoal.service.d; cd /etc/systemd/system/shoal.service.d
		printf '[Service]\nExecStartPre=/bin/sh -c "shoal --version | grep -v `+upgradeVersion+`"\n' >broken.conf
		systemctl daemon-reload`)
	f.must(t, "swarm upgrade --yes --detach --timeout 3m --key key.pub next")
	refused(t, f.shoal("node reboot -y h4"), "still running")
	refused(t, f.shoal("swarm maintenance --wait"), "node h4", "did not start", "has returned to version "+release.Number)
	contains(t, worker.sh(t, "dpkg-query -W shoal"), release.Number)
	if damage := worker.sh(t, "dpkg --verify shoal; dpkg --audit"); damage != "" {
		t.Errorf("after the rollback, dpkg reports: %s", damage)
	}

	worker.sh(t, "rm -r /etc/systemd/system/shoal.service.d; systemctl daemon-reload")
	f.awaitReady(t)
	contains(t, f.must(t, "swarm upgrade --yes --timeout 3m --key key.pub next"), "Skipping h1", "h4: done", "is complete")
	for _, l := range loads {
		l.unharmed(t)
	}
	if after := f.each(t, containers); after != before {
		t.Errorf("the containers have changed from %s to %s", before, after)
	}
	if nodes := f.must(t, "node ls"); strings.Count(nodes, upgradeVersion) != len(f.nodes) {
		t.Errorf("not all nodes run %s", upgradeVersion)
	}
	contains(t, worker.sh(t, "dpkg-query -W shoal"), upgradeVersion)
	contains(t, f.nodes[1].sh(t, "rpm --query shoal; rpm --verify --nodeps shoal"), upgradeVersion)
	const leftovers = "find /usr/bin /etc/systemd /var/lib/shoal/content/upgrades -name '.shoal-*' -o -name 'shoal-upgrade*' -o -name release"
	if left := strings.TrimSpace(f.each(t, leftovers) + worker.sh(t, "dpkg --verify shoal; dpkg --audit")); left != "" {
		t.Errorf("after the upgrade: %s", left)
	}
	contains(t, f.must(t, "audit"), "upgrade", "version "+upgradeVersion)
}

const bootIDs = "cat /proc/sys/kernel/random/boot_id"

func (f fleet) testReboot(t *testing.T) {
	f.each(t, "mkdir -p /srv/files")
	f.create(t, "--name db --constraint node.hostname==h2 --mount src=data,dst=/data,volume-label=shoal.copies=2")
	f.create(t, "--name files --constraint node.hostname==h2 --mount type=bind,src=/srv/files,dst=/data")
	f.create(t, "--name single --constraint node.hostname==h2 --publish 8081:80")
	for _, name := range []string{"db", "files", "single"} {
		testbed.Must(t, f.shoal("service update --constraint-rm node.hostname==h2 "+name))
	}
	f.nodes[1].sh(t, "echo rows >/var/lib/docker/volumes/data/_data/table") // An empty volume does not tie a task to its node.
	f.nodes[1].sh(t, "echo rows >/srv/files/table")
	before := strings.Fields(f.each(t, bootIDs))

	// Clients use the one node that stays up.
	web := startLoadEvery(t, f.client, url(f.nodes[3].Host, "8080"), 50*time.Millisecond)
	single := startLoadEvery(t, f.client, url(f.nodes[3].Host, "8081"), 50*time.Millisecond)
	contains(t, f.must(t, "node reboot --yes --detach --timeout 3m --all --skip h4"),
		"service db will be interrupted: volume data", "service files will be interrupted: volume files_srv-files-")
	f.awaitEnd(t, "reboot")
	web.unharmed(t)
	single.unharmed(t)
	for i, id := range strings.Fields(f.each(t, bootIDs)) {
		if hasRebooted := id != before[i]; hasRebooted != (i < 3) {
			t.Errorf("%s has rebooted: %t", f.nodes[i].Name, hasRebooted)
		}
	}
	for _, node := range strings.Fields(f.must(t, "service ps --format '{{.Node}}' db files")) {
		if node != "h2" {
			t.Errorf("a task with data on h2 has run on %s", node)
		}
	}
	if nodes := f.must(t, "node ls"); strings.Count(nodes, "Active") != len(f.nodes) {
		t.Error("not all nodes are active")
	}
}

// awaitEnd requires that a run completes. The first machine may reboot meanwhile.
func (f fleet) awaitEnd(t *testing.T, title string) {
	t.Helper()
	f.awaitOutput(t, "swarm maintenance | grep -v 'State: running'", "Latest run: "+title, "State: ")
	contains(t, f.must(t, "swarm maintenance"), "State: completed")
}

func (f fleet) testWindow(t *testing.T) {
	contains(t, f.must(t, "node reboot --yes --all --if-required"), "Nothing to do")
	f.nodes[3].sh(t, "touch /run/reboot-required")
	web := startLoadEvery(t, f.client, url(f.nodes[0].Host, "8080"), 50*time.Millisecond)
	f.must(t, "swarm update --maintenance-window 00:00-00:00")
	f.awaitEnd(t, "unattended reboot")
	web.unharmed(t)
	f.nodes[3].sh(t, "test ! -e /run/reboot-required")
	if nodes := f.must(t, "swarm maintenance --format '{{.Node}}'"); nodes != "h4\n" {
		t.Errorf("the window has rebooted %q", nodes)
	}
}

// TestPackageSingleNodeMaintenance upgrades a single node with autolock, interrupts an installation, and reboots the node.
func TestPackageSingleNodeMaintenance(t *testing.T) {
	f := newFleet(t, release.Deb)
	m := f.nodes[0]
	f.create(t, "--name web --publish 8080:80")
	m.sh(t, ownSocket+"shoal swarm update --autolock; shoal swarm unlock-key -q >/root/key")
	web := startLoadEvery(t, f.client, url(m.Host, "8080"), 50*time.Millisecond)
	contains(t, f.must(t, "swarm upgrade --yes --detach next/*.deb 2>&1"), "swarm unlock", "fewer than three managers")
	testbed.Eventually(t, maintenanceTime, func() error { return m.try("sleep 1; grep Finished /var/lib/shoal/upgrade/job.json").Err() })
	m.sh(t, ownSocket+"shoal swarm unlock </root/key")
	f.awaitEnd(t, "upgrade to "+upgradeVersion)
	web.unharmed(t)
	m.sh(t, ownSocket+"shoal swarm update --autolock=false")

	refused(t, f.shoal("swarm upgrade --yes "+os.Getenv(packagesEnv)), "--allow-downgrade")
	f.must(t, "swarm upgrade --yes --detach --allow-downgrade "+os.Getenv(packagesEnv))
	f.awaitOutput(t, "--version", release.Number)
	m.try("systemctl reboot") // The installer is still trying the new daemon. The shutdown may kill the command.
	f.awaitEnd(t, "upgrade to "+release.Number)
	contains(t, m.sh(t, "dpkg-query -W shoal"), release.Number)

	// This service cannot recover, because /run is empty after the reboot.
	m.sh(t, "mkdir /run/lost")
	f.create(t, "--name fragile --mount type=bind,src=/run/lost,dst=/lost")
	contains(t, f.must(t, "node reboot --yes --detach --timeout 45s self"), "service web will be interrupted")
	f.awaitOutput(t, "swarm maintenance", "State: failed", "service fragile has 0 of 1 healthy tasks")
	served(t, f.client, url(m.Host, "8080"), 1)
}
