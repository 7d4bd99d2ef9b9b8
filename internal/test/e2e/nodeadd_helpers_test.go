package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	shoalrelease "github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// sshBed has machines that a laptop can log in to as root. The laptop runs the binary of the packages under test.
type sshBed struct {
	*testbed.Bed
	laptop   *testbed.Laptop
	machines []machine
	dist     string // the release under test
	shared   string // a directory that all machines see
	binary   string
	platform shoalrelease.Platform
}

func newSSHBed(t *testing.T, n int, system func(context.Context) (testbed.Debian, error)) sshBed {
	t.Helper()
	b := sshBed{dist: os.Getenv(packagesEnv), shared: t.TempDir(), binary: filepath.Join(t.TempDir(), "shoal")}
	if b.dist == "" {
		t.Skip("installs on new machines: make test-packages")
	}
	debian, err := system(t.Context())
	if err == nil {
		b.platform, err = shoalrelease.PlatformOf(runtime.GOOS, runtime.GOARCH)
	}
	if err == nil {
		err = shoalrelease.ExtractBinary(b.file(b.dist, shoalrelease.Archive), b.binary, b.platform)
	}
	if err != nil {
		t.Fatal(err)
	}
	bed, hosts := testbed.StartMachines(t, n, debian, b.shared)
	b.Bed, b.laptop = bed, testbed.NewLaptop(t, bed, b.binary)
	for _, h := range hosts {
		b.laptop.Authorize(h, "root")
		b.machines = append(b.machines, machine{Host: h, client: bed.Client()})
	}
	return b
}

// add runs "shoal node add" on the laptop.
func (b sshBed) add(t *testing.T, args string) testbed.Result {
	t.Helper()
	r := b.laptop.Shoal(strings.Fields("node add " + args)...)
	t.Logf("shoal node add %s\n%s%s", args, r.Stdout, r.Stderr)
	return r
}

// onAll returns the output of a script on all machines.
func (b sshBed) onAll(t *testing.T, script string) string {
	t.Helper()
	var all []string
	for _, m := range b.machines {
		all = append(all, m.sh(t, script))
	}
	return strings.Join(all, "\n")
}

// unchangedBy fails the test if a function installs or restarts anything.
func (b sshBed) unchangedBy(t *testing.T, do func()) {
	t.Helper()
	const state = `cksum /var/lib/dpkg/status /etc/group; systemctl show -P MainPID shoal; find /usr /etc -name 'shoal*' -ls`
	before := b.onAll(t, state)
	do()
	if after := b.onAll(t, state); after != before {
		t.Fatalf("the machines have changed from\n%s\nto\n%s", before, after)
	}
}

func (b sshBed) file(dir string, kind shoalrelease.Kind) string {
	return filepath.Join(dir, shoalrelease.FileName(shoalrelease.Number, b.platform, kind))
}

// repack returns a release with the .deb and the archive under test, after a script has changed their files.
// It is signed with a new key, whose public part is in keyFile.
func (b sshBed) repack(t *testing.T, manifest shoalrelease.Manifest, script string) (dir, keyFile string) {
	t.Helper()
	dir, err := os.MkdirTemp(b.shared, "")
	if err != nil {
		t.Fatal(err)
	}
	name := func(kind shoalrelease.Kind) string {
		return filepath.Join(dir, shoalrelease.FileName(manifest.Version, b.platform, kind))
	}
	run(t, t.TempDir(), "sh", "-euc", `dpkg-deb -R "$0" tree; cd tree; sed -i "s/^Version:.*/Version: $1/" DEBIAN/control
		`+script+`
		dpkg-deb -Zgzip -z1 -b . "$2"; tar -c usr | gzip -1 >"$3"`,
		b.file(b.dist, shoalrelease.Deb), manifest.Version, name(shoalrelease.Deb), name(shoalrelease.Archive))
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err == nil {
		err = os.WriteFile(dir+".pub", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o644)
	}
	if err == nil {
		err = shoalrelease.WriteIndex(dir, manifest, key)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir, dir + ".pub"
}
