package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// laptop runs install.sh with a prefix of its own. TestPackageInstaller (internal/test/e2e) installs nodes.
type laptop struct {
	t      *testing.T
	prefix string
	tools  string // the first directory in PATH
}

// newLaptop returns a laptop whose uname prints the given names.
func newLaptop(t *testing.T, system, machine string) laptop {
	l := laptop{t: t, prefix: filepath.Join(t.TempDir(), "Ann's tools"), tools: t.TempDir()}
	uname := fmt.Appendf(nil, "#!/bin/sh\nif [ $1 = -s ]; then echo %s; else echo %s; fi\n", system, machine)
	check(t, os.WriteFile(l.tools+"/uname", uname, 0o755))
	return l
}

// run runs a shell command that passes its arguments to install.sh, and checks its exit code.
func (l laptop) run(code int, script string, args ...string) string {
	l.t.Helper()
	temp := l.t.TempDir()
	command := exec.Command("sh", append([]string{"-c", script + ` "$@"`, "sh", "--prefix", l.prefix}, args...)...)
	command.Env = []string{"PATH=" + l.tools + ":" + os.Getenv("PATH"), "TMPDIR=" + temp}
	out, err := command.CombinedOutput()
	if command.ProcessState.ExitCode() != code {
		l.t.Fatalf("%q: %v, want exit code %d\n%s", args, err, code, out)
	}
	if left, _ := os.ReadDir(temp); len(left) > 0 {
		l.t.Errorf("temporary files are left: %v", left)
	}
	return string(out)
}

func (l laptop) install(code int, args ...string) string {
	l.t.Helper()
	return l.run(code, "sh -s <install.sh --", args...)
}

func (l laptop) has(version string) {
	l.t.Helper()
	contains(l.t, output(l.t, l.prefix+"/bin/shoal"), version)
	if files := output(l.t, "ls", "-A", l.prefix+"/bin"); files != "shoal\n" {
		l.t.Errorf("bin has %q", files)
	}
}

func TestInstallPicksThePlatform(t *testing.T) {
	dir := newRelease(t)
	for uname, want := range map[string]string{
		"Linux x86_64": "linux/amd64", "Linux aarch64": "linux/arm64", "Linux armv7l": "linux/armv7",
		"Darwin x86_64": "darwin/amd64", "Darwin arm64": "darwin/arm64",
	} {
		system, machine, _ := strings.Cut(uname, " ")
		l := newLaptop(t, system, machine)
		contains(t, l.run(0, "sh '"+dir+"/install.sh'"), "Installed shoal 1.2.3", "only checksums are verified")
		l.has(want)
	}
	contains(t, newLaptop(t, "Linux", "armv6l").install(1, dir), "architecture armv6l is not supported")
	contains(t, newLaptop(t, "FreeBSD", "amd64").install(1, dir), "system FreeBSD is not supported")
	contains(t, newLaptop(t, "MINGW64_NT", "x86_64").install(1, dir), "unpack shoal.exe")
}

func TestInstallInOneLineTwice(t *testing.T) {
	testenv.Need(t, testenv.Programs("curl"))
	dir := t.TempDir()
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	private, public := newKeys(t)
	newRelease(t, "-dir", dir, "-key", private, "-url", server.URL, "linux/amd64")
	l := newLaptop(t, "Linux", "x86_64")
	line := "curl -fsSL " + server.URL + "/install.sh | sh -s --"
	contains(t, l.run(0, line, "--key", public), "signature is valid", "Installed shoal 1.2.3")
	inode := output(t, "ls", "-i", l.prefix+"/bin")
	contains(t, l.run(0, line, "--key="+public), "already installed")
	contains(t, output(t, "ls", "-i", l.prefix+"/bin"), inode)
	contains(t, l.install(1, server.URL+"/missing"), "cannot get SHA256SUMS")
	l.has("1.2.3")
}

func TestInstallOtherVersions(t *testing.T) {
	older, newer := newRelease(t, "-version", "1.9.0", "linux/amd64"), newRelease(t, "-version", "1.10.0", "linux/amd64")
	l := newLaptop(t, "Linux", "x86_64")
	l.install(0, older)
	l.install(0, "file://"+newer)
	contains(t, l.install(1, older), "1.10.0 is installed, which is newer than 1.9.0")
	l.has("1.10.0")
	l.install(0, older, "--allow-downgrade")
	l.has("1.9.0")

	check(t, os.WriteFile(l.prefix+"/bin/shoal", []byte("#!/bin/sh\necho shoal version 51ccca4\n"), 0o755))
	l.install(0, older)
	l.has("1.9.0")
}

func TestInstallRefusesAndChangesNothing(t *testing.T) {
	private, public := newKeys(t)
	_, otherKey := newKeys(t)
	signed := newRelease(t, "-key", private, "linux/amd64")
	changed := func(name string) string {
		dir := newRelease(t, "-key", private, "linux/amd64")
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(read(t, dir, name)+"\n"), 0o644))
		return dir
	}
	crashing, err := parseSettings([]string{"-version", "1.2.3", "-dir", t.TempDir(), "linux/amd64"})
	check(t, err)
	check(t, build(t.Context(), crashing, fakeTools{version: "; false"}))

	l := newLaptop(t, "Linux", "x86_64")
	l.install(0, newRelease(t, "-version", "1.0.0", "linux/amd64"))
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{signed, "--key", otherKey}, 1, "signature of SHA256SUMS is invalid"},
		{[]string{changed("SHA256SUMS"), "--key", public}, 1, "signature of SHA256SUMS is invalid"},
		{[]string{newRelease(t, "linux/amd64"), "--key", public}, 1, "cannot get the signature"},
		{[]string{signed, "--key", "LICENSE"}, 1, "--key LICENSE is not a public key"},
		{[]string{signed, "--key", "missing.pub"}, 1, "cannot read --key missing.pub"},
		{[]string{signed, "--key", ""}, 2, "--key needs a file"},
		{[]string{changed("release.json")}, 1, "release.json is corrupt"},
		{[]string{changed("shoal-1.2.3-linux-amd64.tar.gz")}, 1, "tar.gz is corrupt"},
		{[]string{newRelease(t, "linux/arm64")}, 1, "has no shoal-1.2.3-linux-amd64.tar.gz"},
		{[]string{crashing.dir}, 1, "does not run on this machine"},
		{[]string{"missing"}, 1, "missing is neither a directory nor"},
		{[]string{signed, "--kye"}, 2, "unknown option --kye"},
		{nil, 2, "give the URL or the directory"},
	} {
		contains(t, l.install(test.code, test.args...), test.want)
		l.has("1.0.0")
	}

	check(t, copyFile("packaging/shoal.service", l.prefix+"/lib/systemd/system/shoal.service", 0o644))
	contains(t, l.install(1, signed), "belongs to the installed daemon")
	l.has("1.0.0")
}
