package e2e

import (
	"os"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/releasetest"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestPackageInstaller runs install.sh on a node with dpkg, with rpm, and without a package manager.
func TestPackageInstaller(t *testing.T) {
	dir := os.Getenv(packagesEnv)
	if dir == "" {
		t.Skip("installs packages: make test-packages")
	}
	// Scripts in /usr/local/bin make Debian look like other systems.
	const withoutDpkg = "ln -s /bin/false /usr/local/bin/dpkg-query"
	const withRPM = `cat >/usr/local/bin/rpm <<'END'
#!/bin/sh
case "$*" in
"--query --quiet rpm") ;;
--upgrade*) exec /usr/bin/rpm --nodeps --force-debian "$@" ;;
*) exec /usr/bin/rpm "$@" ;;
esac
END
chmod +x /usr/local/bin/rpm`
	for _, system := range []struct{ name, prepare, version string }{
		{"deb", ":", "dpkg-query --show shoal"},
		{"rpm", withRPM, "rpm --query shoal"},
		{"archive", withoutDpkg, "! grep -q 'Package: shoal' /var/lib/dpkg/status && shoal --version"},
	} {
		t.Run(system.name, func(t *testing.T) {
			older := releasetest.Write(t, releasetest.Options{Binary: buildReleased(t), Version: releasetest.LastNumber, DataFormat: 4})
			m := newMachine(t, newDebian(t), dir, older)
			m.sh(t, system.prepare)
			install := "umask 077; PATH=/usr/local/bin:$PATH sh " + dir + "/install.sh "

			// The unit of "make install" is refused. Removing it, as the error advises, is enough.
			const unit = "/usr/local/lib/systemd/system/shoal.service"
			const unitText = `[Service]\nExecStart=/bin/sleep 1d\n[Install]\nWantedBy=multi-user.target\n`
			m.sh(t, "mkdir -p $(dirname "+unit+"); printf '"+unitText+"' >"+unit+"; systemctl enable --now shoal")
			refused(t, m.try(install), "first remove "+unit)
			m.sh(t, "rm "+unit)

			contains(t, m.sh(t, install), "shoal swarm init", "Installed shoal "+release.Number)
			contains(t, m.sh(t, system.version), release.Number)
			contains(t, m.sh(t, "stat -c %a /usr /usr/bin/shoal /usr/lib/systemd/system/shoal.service"), "755\n755\n644")
			before, pid := m.deploy(t), m.daemon(t)

			contains(t, m.sh(t, install), "already installed")
			if system.name == "archive" { // The older release has no packages.
				refused(t, m.try(install+"--allow-downgrade "+older), "has data format 5, but shoal "+releasetest.LastNumber+" reads formats up to 4")
			}
			refused(t, m.try("runuser -u nobody -- sh -s / <"+dir+"/install.sh"), "requires root")
			if m.daemon(t) != pid {
				t.Error("the daemon was restarted without a change")
			}

			// A daemon that does not start gets its previous binary back.
			const broken = "/etc/systemd/system/shoal.service.d"
			m.sh(t, "cd /usr/bin; cp shoal other; echo other build >>other; mv other shoal; mkdir "+broken+`
				printf '[Service]\nExecStartPre=/bin/sh -c "tail -c 12 /usr/bin/shoal | grep other"\n' >`+broken+"/broken.conf")
			refused(t, m.try(install), "did not start", "has returned to version "+release.Number)
			pid = m.daemon(t)
			m.sh(t, "rm -r "+broken+"; test -z \"$(find /usr/bin /usr/lib -maxdepth 1 -name '.shoal-*' -o -name 'shoal-install.*')\"")

			// Another build with the same number is replaced.
			load := startLoad(t, m.client, url(m.Host, "8080"))
			contains(t, m.sh(t, install), "Installed shoal")
			if m.daemon(t) == pid {
				t.Error("the old daemon runs after an upgrade")
			}
			testbed.Eventually(t, patience, func() error { return settled(m.Host, "web", 2) })
			load.unharmed(t)
			untouched(t, m.Host, "web", before)
		})
	}
}
