package e2e

import (
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	shoalrelease "github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/releasetest"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

var manifestUnderTest = shoalrelease.Manifest{Version: shoalrelease.Number, DataFormat: shoalrelease.DataFormat}

// TestPackageNodeAddBareHosts goes from three hosts without Docker to an app with an HTTPS route in two commands.
// The users are one whose sudo needs a password, one whose sudo needs none, and root.
func TestPackageNodeAddBareHosts(t *testing.T) {
	b := newSSHBed(t, 3, testbed.MakeBareSystem)
	b.onAll(t, "! command -v docker && ! command -v shoal")
	b.laptop.Authorize(b.machines[0].Host, "ann")
	b.machines[0].sh(t, `usermod -aG sudo ann; echo "ann:it's \$ecret" | chpasswd`)
	b.laptop.Authorize(b.machines[1].Host, "bob")
	b.machines[1].sh(t, "echo 'bob ALL=NOPASSWD: ALL' >/etc/sudoers.d/bob")
	busybox, err := os.ReadFile("/usr/bin/busybox")
	if err != nil {
		t.Fatal(err)
	}
	b.laptop.Write("web/busybox", busybox)
	b.laptop.Write("web/index.html", []byte("hello"))
	b.laptop.Write("web/Dockerfile", []byte("FROM scratch\nCOPY . /\nEXPOSE 80\nCMD [\"/busybox\", \"httpd\", \"-f\"]\n"))
	b.laptop.Write("compose.yaml", []byte("services: {web: {build: web, deploy: {replicas: 3, labels: {shoal.http: shop.test}}}}"))
	const hosts = "--manager ann@h1 bob@h2 root@h3"
	add := strings.Fields(b.binary + " node add --sudo-password-stdin " + hosts)
	b.unchangedBy(t, func() {
		refused(t, b.add(t, hosts), "h1: user ann cannot become root", "--sudo-password-stdin")
		refused(t, b.laptop.Run("wrong\n", add...), "h1: user ann cannot become root", "incorrect password")
	})

	out := testbed.Must(t, b.laptop.Run("it's $ecret\n", add...))
	t.Log(out)
	contains(t, out, "install Docker with apt-get", "add ann to the group docker", "3 managers and 0 workers")
	testbed.Must(t, b.laptop.Shoal("up"))

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(testbed.Must(t, b.laptop.Shoal("http", "ca"))))
	for _, m := range b.machines {
		testbed.Eventually(t, patience, func() error {
			response, err := browser(t, b.Client(), m.Host, roots, false).Get("https://shop.test/")
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if page, _ := io.ReadAll(response.Body); string(page) != "hello" {
				return fmt.Errorf("%s answers %q", m.Name, page)
			}
			return nil
		})
		m.daemon(t)
		m.sh(t, "! ls -d /usr/lib/shoal-install.* && ! journalctl | grep -F -e SWMTKN -e '$ecret'")
	}
	b.unchangedBy(t, func() {
		contains(t, testbed.Must(t, b.laptop.Run("it's $ecret\n", add...)), "keep the node as it is", "3 managers")
	})
}

// TestPackageNodeAddRefusals checks that a problem of one host or of the release changes no host, and that the
// command continues after a failure.
func TestPackageNodeAddRefusals(t *testing.T) {
	b := newSSHBed(t, 2, testbed.MakeSystem)
	h1, h2 := b.machines[0], b.machines[1]
	const hosts = " root@h1 root@h2"
	signed, key := b.repack(t, manifestUnderTest, "")
	corrupt, otherKey := b.repack(t, manifestUnderTest, "cp /bin/true usr/bin/shoal")
	run(t, "", "truncate", "--size=-1", b.file(corrupt, shoalrelease.Deb))
	foreign, _ := b.repack(t, manifestUnderTest,
		`cp /bin/true usr/bin/shoal; printf '\363' | dd of=usr/bin/shoal bs=1 seek=18 conv=notrunc`) // RISC-V
	b.unchangedBy(t, func() {
		refused(t, b.add(t, "--release "+corrupt+hosts), "is corrupt")
		refused(t, b.add(t, "--release "+signed+" --key "+otherKey+hosts), "signed with another key")
		refused(t, b.add(t, "--release "+foreign+hosts), "wrong architecture")
		refused(t, b.add(t, "root@h1 root@h2:9"), "h2:9: no SSH connection", "Connection refused")
		refused(t, b.add(t, "root@h1 root@"+h1.IP.String()), "the same machine as h1")
		refused(t, b.add(t, "--advertise-addr eth7"+hosts), `"eth7" is not a network interface`, "eth0")

		h2.sh(t, "mkdir /var/lib/shoal; mount -t tmpfs -o size=4m tmpfs /var/lib/shoal")
		refused(t, b.add(t, hosts), "h2: not enough disk space: /var/lib/shoal has 4 MB free")
		h2.sh(t, "umount /var/lib/shoal")
		testbed.Must(t, h2.EngineDocker("swarm", "init", "--advertise-addr", h2.IP.String()))
		refused(t, b.add(t, hosts), "h2: the Docker engine is in swarm mode", "h2: port 2377/tcp is in use")
		testbed.Must(t, h2.EngineDocker("swarm", "leave", "--force"))

		testbed.Eventually(t, patience, func() error { return b.add(t, "--dry-run"+hosts).Err() })
		// "script" gives the command a terminal.
		declined := b.laptop.Run("n\n", "script", "-qec", b.binary+" node add"+hosts, "/dev/null")
		contains(t, declined.Stdout, "join as a worker", "Continue?", "Nothing was changed")
	})

	block := func(rule string) {
		h1.sh(t, `nft 'add table inet test; add chain inet test in { type filter hook input priority 0; }
			flush chain inet test in; add rule inet test in iifname eth0 `+rule+`'`)
	}
	release := "--release " + signed + " --key " + key
	block("tcp dport 2377 reject")
	refused(t, b.add(t, release+hosts), "h2: cannot connect to a manager", "Run the same command again")
	block("udp dport 4789 drop")
	// The laptop is logged in by now, so the manager need not be named.
	refused(t, b.add(t, release+" root@h2"), "h2: the node is in the cluster, but does not work", "4789")
	block("accept")
	contains(t, testbed.Must(t, b.add(t, release+hosts)), "1 manager and 1 worker")
	b.onAll(t, "dpkg --search /usr/bin/shoal")

	old, _ := b.repack(t, shoalrelease.Manifest{Version: "0.2.0", DataFormat: 1}, "cp /bin/true usr/bin/shoal")
	b.unchangedBy(t, func() { refused(t, b.add(t, "--release "+old+hosts), "h1: cannot downgrade", "data format 5") })

	h2.leave(t)
	h1.sh(t, "systemctl stop shoal")
	refused(t, b.add(t, "root@h2"), "read the cluster at ssh://root@h1", "--new-cluster")
	h1.sh(t, "systemctl start shoal")
	contains(t, testbed.Must(t, b.add(t, "--new-cluster --wireguard root@h2")), "saved the login as h2")
	refused(t, b.add(t, hosts), "h2: the host is a node of another cluster")
	h1.leave(t)
	contains(t, testbed.Must(t, b.add(t, "root@h1")), "cluster at ssh://root@h2", "1 manager and 1 worker")
	contains(t, testbed.Must(t, b.laptop.Shoal("node", "ls", "--paths")), "h1", "h2")
}

// TestPackageNodeAddUpgrades upgrades three locked managers and a worker of the last release under load. One manager
// was installed as by "make install", and the other nodes from a package. Another manager has opted out of the cluster's
// upgrades.
func TestPackageNodeAddUpgrades(t *testing.T) {
	b := newSSHBed(t, 4, testbed.MakeSystem)
	h1, h2, h3 := b.machines[0], b.machines[1], b.machines[2]
	old, _ := b.repack(t, shoalrelease.Manifest{Version: releasetest.LastNumber, DataFormat: 4}, "cp "+buildReleased(t)+" usr/bin/shoal")
	for _, m := range []machine{h1, h2} {
		m.sh(t, "dpkg -i "+old+"/*.deb")
	}
	h2.sh(t, "echo SHOAL_MAINTENANCE=none >/etc/default/shoal; systemctl restart shoal")
	h3.sh(t, "tar -C /usr/local --strip-components 1 -xf "+old+`/*.tar.gz
		sed -i s,/usr/bin,/usr/local/bin, /usr/local/lib/systemd/system/shoal.service; systemctl enable --now shoal`)
	h1.sh(t, "shoal swarm init --autolock")
	for _, m := range []machine{h2, h3} {
		m.sh(t, "shoal swarm join --token "+h1.sh(t, "shoal swarm join-token -q manager")+" "+h1.IP.String()+":2377")
	}
	contains(t, testbed.Must(t, b.add(t, "--release "+old+" root@h1 root@h4")), "installing shoal "+releasetest.LastNumber, "3 managers and 1 worker")
	for _, m := range b.machines {
		testbed.AddImages(t, m.Host)
	}
	create(t, h1.Host, "--name", "web", "--replicas", "4", "--publish", "8080:80", testbed.WebV1)
	served(t, b.Client(), url(h1.Host, "8080"), 4)
	const containers = "docker -H unix:///run/docker.sock ps -q"
	const hosts = " root@h4 root@h1 root@h2 root@h3"
	b.unchangedBy(t, func() { refused(t, b.add(t, hosts), "h1: shoal was installed as a .deb package", "--release") })

	// The new version cannot start, first on the node that is upgraded over SSH, and then in the cluster's upgrade.
	const broken = "/etc/systemd/system/shoal.service.d"
	b.onAll(t, "mkdir "+broken+`; printf '[Service]\nExecStartPre=/bin/sh -c "shoal --version | grep -F `+releasetest.LastNumber+`"\n' >`+broken+`/broken.conf
		systemctl daemon-reload; rm -f /usr/local/share/man/man1/shoal.1`)
	const repair = "rm -rf " + broken + "; systemctl daemon-reload"
	upgrade := func() testbed.Result {
		testbed.Eventually(t, patience, func() error { return b.add(t, "--dry-run --release "+b.dist+hosts).Err() })
		return b.add(t, "--release "+b.dist+hosts)
	}
	before := b.onAll(t, containers)
	load := startLoad(t, b.Client(), url(h2.Host, "8080"))
	refused(t, upgrade(), "h2: install shoal", "has returned to version "+releasetest.LastNumber)
	b.onAll(t, `shoal --version | grep -F `+releasetest.LastNumber+`; systemctl is-active shoal; test -z "$(dpkg --audit)"`)
	h2.sh(t, repair)
	refused(t, upgrade(), "the upgrade to "+shoalrelease.Number+" has failed", "has returned to version "+releasetest.LastNumber)
	b.onAll(t, repair)

	out := testbed.Must(t, upgrade())
	load.unharmed(t)
	steps := strings.Join(regexp.MustCompile(`h\d: done`).FindAllString(out, -1), " ")
	if !regexp.MustCompile(`^(h[13]: done ){2}h4: done$`).MatchString(steps) {
		t.Errorf("the order was %s", steps)
	}
	contains(t, h1.sh(t, "shoal swarm maintenance"), "upgrade to "+shoalrelease.Number, "State: completed")
	if after := b.onAll(t, containers); after != before {
		t.Errorf("the containers have changed from %q to %q", before, after)
	}
	b.onAll(t, `/proc/$(systemctl show -P MainPID shoal)/exe --version | grep -F `+shoalrelease.Number)
	h2.sh(t, `test -z "$(dpkg --verify shoal)"; dpkg-query --show shoal | grep -F `+shoalrelease.Number)
	h3.sh(t, "test ! -e /usr/bin/shoal; test -e /usr/local/share/man/man1/shoal.1")
}

// TestPackageNodeAddBehindNAT has a manager that does not know its public IP address, and a worker that can reach it only
// there. The manager's shell prints a greeting, and another apt holds a lock.
func TestPackageNodeAddBehindNAT(t *testing.T) {
	b := newSSHBed(t, 2, testbed.MakeSystem)
	h1, h2 := b.machines[0], b.machines[1]
	const public, moved = "203.0.113.7", "203.0.113.8"
	translate := func(from string) {
		for _, h := range []*testbed.Host{b.Client(), h2.Host} {
			testbed.Must(t, h.Run(t.Context(), "sh", "-euc", `ip route add $0 via $1; nft "add table ip cloud; flush table ip cloud
				add chain ip cloud public { type nat hook output priority -100; }; add rule ip cloud public ip daddr $0 dnat to $1
				add chain ip cloud private { type filter hook output priority 0; }
				add rule ip cloud private ip daddr $1 ct original ip daddr != $0 reject"`, from, h1.IP.String()))
		}
	}
	translate(public)
	h1.sh(t, `sed -i '1i printf Welcome' /root/.bashrc
		echo 'open F, ">/var/cache/apt/archives/lock"; $l = pack "sx62", F_WRLCK; fcntl F, F_SETLK, $l or die; sleep' >/root/lock.pl
		systemd-run perl -MFcntl /root/lock.pl`)
	out := testbed.Must(t, b.add(t, "--wireguard --release "+b.dist+" root@"+public+" root@h2"))
	contains(t, out, "use "+public+" as the node's public IP address", "1 manager and 1 worker")
	refused(t, h1.try("apt-get clean"), "Could not get lock")
	contains(t, b.laptop.Shoal("swarm", "join-token", "worker").Stderr, public+":2377")
	testbed.AddImages(t, h1.Host)
	b.laptop.Write("compose.yaml", []byte("services: {web: {image: '"+testbed.WebV1+"', ports: ['8080:80']}}"))
	contains(t, testbed.Must(t, b.laptop.Shoal("up")), public+":8080")

	contains(t, b.laptop.Shoal("node", "update", "--label-add", "shoal.public-addr=h1", "h1").Stderr, "must be an IP address")
	testbed.Must(t, b.laptop.Shoal("node", "update", "--label-add", "shoal.public-addr="+moved, "h1"))
	contains(t, testbed.Must(t, b.laptop.Shoal("up")), moved+":8080")
	translate(moved)
	inside := h1.sh(t, "shoal node inspect --format '{{.Status.Addr}}' h1")
	testbed.Eventually(t, 3*patience, func() error { return h2.try("timeout 3 bash -c ': <>/dev/tcp/" + inside + "/2377'").Err() })

	h2.sh(t, "shoal swarm leave")
	h1.sh(t, `export SHOAL_BACKUP_PASSPHRASE='a long passphrase'
		shoal backup save /root/backup; shoal swarm leave --force; shoal backup restore /root/backup`)
	if node := h1.sh(t, "shoal node inspect h1"); strings.Contains(node, moved) {
		t.Errorf("the restored manager has the public IP address of the machine that it replaces:\n%s", node)
	}
}
