package main

import (
	"archive/zip"
	"context"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// fakeTools builds a release in an instant.
type fakeTools struct {
	version string
	err     error // the result of each compilation
}

func (fakeTools) install(_ context.Context, tree string) error {
	return copyFile("LICENSE", filepath.Join(tree, "usr/share/man/man1/shoal.1"), 0o666)
}

// compile writes a script that prints its version and its platform.
func (f fakeTools) compile(_ context.Context, p release.Platform, binary string) (*buildinfo.BuildInfo, error) {
	script := fmt.Appendf(nil, "#!/bin/sh\necho shoal version %s %s\n", f.version, p)
	info := &buildinfo.BuildInfo{GoVersion: "go1.26.0", Deps: []*debug.Module{
		{Path: "example.com/a", Version: "v2.0.0+incompatible"},
		{Path: "example.com/b", Version: "v1.0.0", Replace: &debug.Module{Path: "example.com/fork", Version: "v1.0.1"}},
	}}
	return info, errors.Join(f.err, os.MkdirAll(filepath.Dir(binary), 0o777), os.WriteFile(binary, script, 0o777))
}

func (fakeTools) pack(_ context.Context, p release.Platform, _, target string) error {
	return os.WriteFile(target, []byte(p.String()), 0o666)
}

func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dir, name))
	check(t, err)
	return string(content)
}

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	testenv.Need(t, testenv.Programs(program))
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

// newKeys creates a key pair with the commands of docs/reference/installing.md.
func newKeys(t *testing.T) (private, public string) {
	dir := t.TempDir()
	private, public = filepath.Join(dir, "shoal.key"), filepath.Join(dir, "shoal.pub")
	output(t, "openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", private)
	output(t, "openssl", "pkey", "-in", private, "-pubout", "-out", public)
	return private, public
}

// newRelease builds a release, by default of version 1.2.3, and returns its directory.
func newRelease(t *testing.T, args ...string) string {
	t.Helper()
	s, err := parseSettings(append([]string{"-version", "1.2.3", "-dir", filepath.Join(t.TempDir(), "a release")}, args...))
	check(t, err)
	check(t, build(t.Context(), s, fakeTools{version: s.version}))
	return s.dir
}

func TestRelease(t *testing.T) {
	private, public := newKeys(t)
	dir := newRelease(t, "-key", private, "-commit", "abc1234", "-url", "https://example.com/1.2.3/")
	key, err := release.ReadPublicKey(public)
	check(t, err)
	r, err := release.Open(t.Context(), dir, key)
	check(t, err)
	if len(r.Files) != 3*3+4 || r.Commit != "abc1234" {
		t.Errorf("the release has %+v", r.Contents)
	}
	contains(t, output(t, "sh", "-c", `cd "$0" && sha256sum --check --strict SHA256SUMS`, dir),
		"install.sh: OK", "shoal.rb: OK", "shoal-1.2.3-windows-arm64.sbom.json: OK", "shoal_1.2.3_armhf.deb: OK")
	contains(t, output(t, "tar", "-tzf", dir+"/shoal-1.2.3-linux-armv7.tar.gz"), "usr/bin/shoal\n", "usr/lib/shoal/service\n")
	contains(t, output(t, "tar", "-tzf", dir+"/shoal-1.2.3-darwin-arm64.tar.gz"), "\nshoal\n", "\nshare/man/man1/shoal.1\n")

	windows, err := zip.OpenReader(dir + "/shoal-1.2.3-windows-amd64.zip")
	check(t, err)
	defer windows.Close()
	program, err := fs.ReadFile(windows, "shoal.exe")
	check(t, err)
	contains(t, string(program), "windows/amd64")

	mac, err := r.Find(release.Platform{OS: "darwin", Arch: "arm64"}, release.Archive)
	check(t, err)
	formula := strings.Join(strings.Fields(read(t, dir, formulaFile)), " ")
	contains(t, formula, `on_arm do url "https://example.com/1.2.3/`+mac.Name+`" sha256 "`+mac.SHA256+`" end`)
}

func TestSBOM(t *testing.T) {
	var document sbom
	check(t, json.Unmarshal([]byte(read(t, newRelease(t, "linux/arm64"), "shoal-1.2.3-linux-arm64.sbom.json")), &document))
	var got []string
	for _, c := range document.Components {
		got = append(got, strings.TrimPrefix(c.PackageURL, "pkg:golang/"))
	}
	if want := []string{"stdlib@1.26.0", "example.com/a@v2.0.0%2Bincompatible", "example.com/fork@v1.0.1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReproducible(t *testing.T) {
	private, _ := newKeys(t)
	first := newRelease(t, "-key", private, "-time", "2020-02-03T04:05:06Z")
	defer syscall.Umask(syscall.Umask(0o077))
	second := newRelease(t, "-key", private, "-time", "2020-02-03T04:05:06Z")
	output(t, "diff", "-r", first, second)
	for line := range strings.Lines(output(t, "tar", "--utc", "-tvzf", first+"/shoal-1.2.3-linux-amd64.tar.gz")) {
		contains(t, line, " 0/0 ", "2020-02-03 04:05")
	}
}

func TestReplacesOnlyARelease(t *testing.T) {
	private, _ := newKeys(t)
	dir := newRelease(t, "-key", private)
	s, err := parseSettings([]string{"-dir", dir, "-version", "2.0.0", "windows/amd64"})
	check(t, err)
	contains(t, fmt.Sprint(build(t.Context(), s, fakeTools{err: errors.New("syntax error")})), "windows/amd64: syntax error")
	contains(t, read(t, dir, release.ManifestFile), "1.2.3")

	check(t, build(t.Context(), s, fakeTools{}))
	if files := output(t, "ls", dir); strings.Contains(files, "1.2.3") || strings.Contains(files, release.SignatureFile) {
		t.Errorf("files of the earlier release are left:\n%s", files)
	}

	check(t, copyFile(private, dir+"/shoal.key", 0o600))
	contains(t, fmt.Sprint(build(t.Context(), s, fakeTools{})), `"shoal.key", which is not part of a release`)
	contains(t, read(t, dir, "shoal.key"), "PRIVATE KEY")
}

func TestBadSettings(t *testing.T) {
	_, public := newKeys(t)
	for argument, want := range map[string]string{
		"linux/mips":                    `platform "linux/mips" is not supported`,
		"-version=v1.2.3":               `VERSION "v1.2.3"`,
		"-dir=":                         "DIST is empty",
		"-url=example.com":              `RELEASE_URL "example.com"`,
		"-url=https://example.com/it's": "special characters",
		"-key=missing.key":              "SIGNING_KEY missing.key",
		"-key=" + public:                "not an unencrypted ECDSA P-256 private key",
	} {
		_, err := parseSettings([]string{argument})
		contains(t, fmt.Sprint(err), want)
	}
}
