package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// packagesEnv is the environment variable that names a directory with shoal packages for this architecture.
// If it is not set, the tests that install Debian and these packages are skipped. See "make test-packages".
const packagesEnv = "SHOAL_PACKAGES"

// machine is a test host that was booted with systemd and has a Docker engine.
type machine struct {
	*testbed.Host
	client *testbed.Host
	before string // the files with "shoal" in their name that existed before the installation
}

func newDebian(t testing.TB) testbed.Debian {
	t.Helper()
	debian, err := testbed.MakeSystem(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return debian
}

func newMachine(t *testing.T, debian testbed.Debian, shared ...string) machine {
	t.Helper()
	bed := testbed.Start(t, 1, testbed.WithoutShoal(), testbed.WithoutImages())
	do(t, bed.Host(0).StopEngine) // the booted machine runs its own engine
	system, err := bed.Host(0).StartSystem(t.Context(), "machine", debian, shared...)
	if err != nil {
		t.Fatal(err)
	}
	m := machine{Host: system, client: bed.Client()}
	m.before = m.sh(t, ourFiles)
	return m
}

func (m machine) try(script string) testbed.Result {
	return m.Run(context.Background(), "/bin/sh", "-euc", script)
}

func (m machine) sh(t testing.TB, script string) string {
	t.Helper()
	return strings.TrimSpace(testbed.Must(t, m.try(script)))
}

// deploy runs the getting-started commands from the beginning of the README.
func (m machine) deploy(t *testing.T) map[string]life {
	t.Helper()
	testbed.Eventually(t, patience, func() error { return m.EngineDocker("version").Err() })
	testbed.AddImages(t, m.Host)
	m.sh(t, "shoal swarm init")
	m.sh(t, "shoal service create --name web --replicas 2 --publish 8080:80 --update-monitor 300ms --no-resolve-image "+testbed.WebV1)
	served(t, m.client, url(m.Host, "8080"), 2)
	m.sh(t, "curl -sf localhost:8080")
	return mustLive(t, m.Host, "web")
}

// daemon checks that the shoal systemd unit is active and enabled, and returns its main PID.
func (m machine) daemon(t *testing.T) string {
	t.Helper()
	if got := m.sh(t, "systemctl is-active shoal; systemctl is-enabled shoal"); got != "active\nenabled" {
		t.Errorf("the unit is %q", got)
	}
	return m.sh(t, "systemctl show -P MainPID shoal")
}

// leave runs "shoal swarm leave --force" until it succeeds, as users do if a busy engine does not remove the
// containers in time.
func (m machine) leave(t *testing.T) {
	t.Helper()
	testbed.Eventually(t, patience, func() error { return m.try("shoal swarm leave --force").Err() })
}

// ourFiles is a command that lists all files on a machine that have "shoal" in their name. It searches only
// the root file system and /run.
const ourFiles = `find / /run -xdev -name '*shoal*'`

// clean fails the test if uninstalling shoal has left files behind.
func (m machine) clean(t *testing.T) {
	t.Helper()
	before := lines(m.before)
	left := slices.DeleteFunc(lines(m.sh(t, ourFiles)), func(f string) bool { return slices.Contains(before, f) })
	if len(left) != 0 {
		t.Errorf("left after the removal: %s", left)
	}
}

// TestPackageDeb installs, upgrades and removes the .deb as users do.
func TestPackageDeb(t *testing.T) {
	m, deb := installed(t, "*.deb", "dpkg -i")
	before, pid := m.deploy(t), m.daemon(t)
	contains(t, m.sh(t, "dpkg -L shoal"), "/usr/bin/shoal\n", "/usr/lib/systemd/system/shoal.service", "/usr/lib/sysctl.d/60-shoal.conf",
		"/usr/share/bash-completion/completions/shoal", "/usr/share/zsh/", "/usr/share/fish/", "/usr/share/man/man1/shoal-service-create.1")
	contains(t, m.sh(t, "systemctl cat shoal"), "ExecStart=/usr/bin/shoal daemon")
	// Packages up to release 0.3.0 have the version 0.0.0+TIME.COMMIT, and apt must see an upgrade.
	m.sh(t, "dpkg --compare-versions $(dpkg-deb -f "+deb+" Version) gt 0.0.0+99991231235959.fffd74c")

	// Simulate an upgrade with a package that has the same files and a higher version number.
	m.sh(t, "dpkg-deb -R "+deb+" /tmp/next; sed -i '/^Version:/s/$/.1/' /tmp/next/DEBIAN/control; dpkg-deb -Znone -b /tmp/next /tmp/next.deb")
	load := startLoad(t, m.client, url(m.Host, "8080"))
	m.sh(t, "mkdir -p /etc/needrestart/conf.d")
	contains(t, m.sh(t, "dpkg -i /tmp/next.deb"), "over (")
	m.sh(t, `perl -e 'do "/etc/needrestart/conf.d/shoal.conf"; exit !grep { "shoal.service" =~ $_ } @{$nrconf{blacklist_rc}}'`)
	if m.daemon(t) == pid {
		t.Error("the daemon of before runs after an upgrade")
	}
	testbed.Eventually(t, patience, func() error { return settled(m.Host, "web", 2) })
	load.unharmed(t)
	untouched(t, m.Host, "web", before)

	refused(t, m.try("dpkg --remove shoal"), "still in a swarm", "shoal swarm leave --force")
	m.leave(t)
	m.sh(t, "systemctl disable --quiet --now shoal")
	contains(t, m.sh(t, "dpkg -i /tmp/next.deb"), "stays so")
	if got := m.try("systemctl is-active shoal").Stdout; got != "inactive\n" {
		t.Errorf("an upgrade has started a unit that was disabled: it is %s", got)
	}
	m.sh(t, "systemctl enable --quiet --now shoal; dpkg --remove shoal")
	m.sh(t, "dpkg -i "+deb)
	m.daemon(t) // the daemon must start after the package is removed and installed again
	m.sh(t, "dpkg --purge shoal")
	m.clean(t)
}

// TestPackageRPM installs, upgrades and removes the .rpm package. Debian has the rpm tool but no RPM
// packages, so the package's dependencies are only inspected, not installed.
func TestPackageRPM(t *testing.T) {
	m, rpm := installed(t, "*.rpm", "rpm -i --nodeps --force-debian")
	if got := m.sh(t, "rpm -qp --requires "+rpm+" | grep -v '^rpmlib(' || :"); got != "/bin/sh" && got != "" {
		t.Errorf("it needs %s", got)
	}
	m.deploy(t)
	pid := m.daemon(t)
	m.sh(t, "rpm -U --force --nodeps --force-debian "+rpm)
	if m.daemon(t) == pid {
		t.Error("the daemon of before runs after an upgrade")
	}
	refused(t, m.try("rpm -e --force-debian shoal"), "still in a swarm")
	m.leave(t)
	m.sh(t, "rpm -e --force-debian shoal")
	if r := m.try("systemctl is-active shoal || test -e /usr/bin/shoal"); r.Code == 0 {
		t.Errorf("after the removal: %s", r.Stdout)
	}
}

// installed installs a package on a new machine.
func installed(t *testing.T, pattern, command string) (m machine, file string) {
	t.Helper()
	dir := os.Getenv(packagesEnv)
	if dir == "" {
		t.Skip("installs packages: make test-packages")
	}
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s has %v, want one %s; %v", dir, found, pattern, err)
	}
	m = newMachine(t, newDebian(t), dir)
	contains(t, m.sh(t, command+" "+found[0]), "shoal swarm init")
	return m, found[0]
}

// TestPackageSource clones the repository and installs shoal from source.
func TestPackageSource(t *testing.T) {
	if os.Getenv(packagesEnv) == "" {
		t.Skip("installs on a new machine: make test-packages")
	}
	root, clone := filepath.Dir(strings.TrimSpace(output(t, "go", "env", "GOMOD"))), filepath.Join(t.TempDir(), "shoal")
	output(t, "git", "clone", "--quiet", "file://"+root, clone)
	tools := lines(output(t, "go", "env", "GOROOT", "GOMODCACHE", "GOCACHE"))
	m := newMachine(t, newDebian(t), append(tools, clone)...)
	m.fromSource(t, "export PATH=$PATH:"+tools[0]+"/bin GOMODCACHE="+tools[1]+" GOCACHE="+tools[2]+"; make -C "+clone)
}

// fromSource installs, upgrades and removes shoal with the Makefile.
func (m machine) fromSource(t *testing.T, make string) {
	t.Helper()
	contains(t, m.sh(t, make+" install"), "shoal swarm init")
	before, pid := m.deploy(t), m.daemon(t)
	contains(t, m.sh(t, "systemctl cat shoal"), "ExecStart=/usr/local/bin/shoal daemon")
	m.sh(t, make+" install")
	if m.daemon(t) == pid {
		t.Error("the daemon of before runs after an upgrade")
	}
	testbed.Eventually(t, patience, func() error { return settled(m.Host, "web", 2) })
	untouched(t, m.Host, "web", before)
	m.dockerSocket(t)
	refused(t, m.try(make+" uninstall"), "still in a swarm")
	m.leave(t)
	m.sh(t, make+" uninstall clean")
	m.sh(t, "docker -H unix:///var/run/docker.sock ps")
	m.clean(t)
}

// dockerSocket makes shoal serve Docker's default socket path, which systemd normally opens for the engine.
// It leaves that setting on, so that uninstalling shoal has to give the path back to the engine.
func (m machine) dockerSocket(t *testing.T) {
	t.Helper()
	const docker = "docker -H unix:///var/run/docker.sock "
	own := func() {
		t.Helper()
		if out := m.try(docker + "node ls"); out.Code == 0 {
			t.Errorf("the engine answers for the swarm: %s", out.Stdout)
		}
		m.sh(t, docker+"ps")
	}
	own()
	m.sh(t, "shoal system docker-socket on")
	engine := m.sh(t, "systemctl show -P MainPID docker")
	m.sh(t, "shoal system docker-socket on")
	if now := m.sh(t, "systemctl show -P MainPID docker"); now != engine {
		t.Error("the engine was restarted without a change")
	}
	for _, restart := range []string{"docker.service", "shoal.service", "docker.socket"} {
		m.sh(t, "systemctl restart "+restart)
		testbed.Eventually(t, patience, func() error { return m.try(docker + "ps").Err() })
		contains(t, m.sh(t, docker+"node ls; "+docker+"service ls"), "Leader", "web")
		m.sh(t, "shoal node ls")
	}
	served(t, m.client, url(m.Host, "8080"), 2)
	m.sh(t, "shoal system docker-socket off")
	own()
	m.sh(t, "shoal system docker-socket on")
}
