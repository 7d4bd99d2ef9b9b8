// Package releasetest writes small signed releases of shoal for tests, and builds earlier releases.
package releasetest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// Key is a publisher's key pair.
type Key struct {
	Private    *ecdsa.PrivateKey
	Public     *release.PublicKey
	PublicFile string // the path of the public key in PEM format
}

// NewKey generates a key pair.
func NewKey(t testing.TB) Key {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	der, err := x509.MarshalPKIXPublicKey(private.Public())
	check(t, err)
	file := filepath.Join(t.TempDir(), "release.pub")
	write(t, file, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o644)
	public, err := release.ReadPublicKey(file)
	check(t, err)
	return Key{Private: private, Public: public, PublicFile: file}
}

// Options describes a release for one Linux platform. All fields are optional.
type Options struct {
	Binary     string           // the path of the program; default: an ELF header for the platform, followed by the version
	Version    string           // default: release.Number
	DataFormat int              // default: release.DataFormat
	Platform   release.Platform // default: this machine's
	Key        Key              // default: the release is unsigned
	Deb        bool             // also write a .deb, with the real maintainer scripts
	Dir        string           // default: a temporary directory. Use a directory again to add another platform.
}

// Write writes a release and returns its directory. Archive and package have the binary, the systemd unit, the sysctl
// settings and the service script of a real release. To save time, their gzip streams are not compressed.
func Write(t testing.TB, o Options) string {
	t.Helper()
	o.Version = cmp.Or(o.Version, release.Number)
	o.Dir = cmp.Or(o.Dir, t.TempDir())
	native, err := release.PlatformOf("linux", runtime.GOARCH)
	check(t, err)
	o.Platform = cmp.Or(o.Platform, native)

	program := fakeBinary(o)
	if o.Binary != "" {
		program, err = os.ReadFile(o.Binary)
		check(t, err)
	}
	tree := t.TempDir()
	unit := bytes.ReplaceAll(source(t, "packaging/shoal.service"), []byte("@BINDIR@"), []byte("/usr/bin"))
	write(t, filepath.Join(tree, release.BinaryPath), program, 0o755)
	write(t, filepath.Join(tree, "usr/lib/systemd/system/shoal.service"), unit, 0o644)
	write(t, filepath.Join(tree, "usr/lib/sysctl.d/60-shoal.conf"), source(t, "packaging/sysctl.conf"), 0o644)
	write(t, filepath.Join(tree, "usr/lib/shoal/service"), source(t, "scripts/service.sh"), 0o755)
	archive := pack(t, tree)
	write(t, filepath.Join(o.Dir, release.FileName(o.Version, o.Platform, release.Archive)), archive, 0o644)
	if o.Deb {
		name := release.FileName(o.Version, o.Platform, release.Deb)
		write(t, filepath.Join(o.Dir, name), deb(t, name, archive), 0o644)
	}
	manifest := release.Manifest{Version: o.Version, DataFormat: cmp.Or(o.DataFormat, release.DataFormat)}
	check(t, release.WriteIndex(o.Dir, manifest, o.Key.Private))
	return o.Dir
}

func fakeBinary(o Options) []byte {
	header := make([]byte, 64)
	copy(header, "\x7fELF")
	header[18] = map[string]byte{"armv7": 40, "amd64": 62, "arm64": 183}[o.Platform.Arch]
	return append(header, o.Version...)
}

// pack returns a directory as a .tar.gz.
func pack(t testing.TB, dir string) []byte {
	var packed bytes.Buffer
	zipper, err := gzip.NewWriterLevel(&packed, gzip.NoCompression)
	check(t, err)
	archive := tar.NewWriter(zipper)
	check(t, archive.AddFS(os.DirFS(dir)))
	check(t, archive.Close())
	check(t, zipper.Close())
	return packed.Bytes()
}

// deb returns a Debian package with the files of an archive. Version and architecture come from the package's file name.
func deb(t testing.TB, name string, archive []byte) []byte {
	parts := strings.Split(strings.TrimSuffix(name, ".deb"), "_")
	const fields = "Package: shoal\nVersion: %s\nArchitecture: %s\nMaintainer: The shoal authors\nDescription: test release\n"
	control := t.TempDir()
	write(t, filepath.Join(control, "control"), fmt.Appendf(nil, fields, parts[1], parts[2]), 0o644)
	for script, file := range map[string]string{"postinst": "installed.sh", "prerm": "removing.sh", "postrm": "removed.sh"} {
		write(t, filepath.Join(control, script), source(t, "packaging/"+file), 0o755)
	}
	packed := appendMember([]byte("!<arch>\n"), "debian-binary", []byte("2.0\n"))
	packed = appendMember(packed, "control.tar.gz", pack(t, control))
	return appendMember(packed, "data.tar.gz", archive)
}

// appendMember appends a file to an ar archive.
func appendMember(archive []byte, name string, content []byte) []byte {
	archive = fmt.Appendf(archive, "%-16s%-12d%-6d%-6d%-8o%-10d`\n", name, 0, 0, 0, 0o644, len(content))
	archive = append(archive, content...)
	if len(content)%2 == 1 {
		archive = append(archive, '\n')
	}
	return archive
}

// source reads a file of the repository.
func source(t testing.TB, name string) []byte {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	check(t, err)
	content, err := os.ReadFile(filepath.Join(filepath.Dir(string(module)), name))
	check(t, err)
	return content
}

func write(t testing.TB, path string, content []byte, mode fs.FileMode) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, content, mode))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
