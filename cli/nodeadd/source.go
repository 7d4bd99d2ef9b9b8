package nodeadd

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// SystemFiles are the files of the folder packaging that a client installs together with its own binary.
type SystemFiles struct {
	Unit, Sysctl string
}

// source is the version of shoal that hosts get: a release, or the client's own binary.
type source struct {
	release.Manifest
	release *release.Release // nil for the client's own binary
	client  release.Platform
	clone   string // where the client builds binaries for other platforms; "" if it cannot
	system  SystemFiles
}

func openSource(ctx context.Context, location, keyFile string, system SystemFiles) (source, error) {
	if location == "" && keyFile != "" {
		return source{}, errors.New("--key needs --release: this client's own binary has no signature")
	}
	if location == "" {
		platform, err := release.PlatformOf(runtime.GOOS, runtime.GOARCH)
		own := release.Manifest{Version: release.Number, DataFormat: release.DataFormat}
		executable, _ := os.Executable() // Without a path, there is no clone.
		return source{Manifest: own, client: platform, clone: findClone(executable), system: system}, err
	}
	var key *release.PublicKey
	if keyFile != "" {
		var err error
		if key, err = release.ReadPublicKey(keyFile); err != nil {
			return source{}, fmt.Errorf("--key: %w", err)
		}
	}
	opened, err := release.Open(ctx, location, key)
	if err != nil {
		return source{}, err
	}
	return source{Manifest: opened.Manifest, release: opened}, nil
}

// fileFor chooses the file for a host. A host that has shoal keeps its kind of installation.
func (s source) fileFor(f facts) (release.File, error) {
	platform, err := release.PlatformOf(f.system, f.machine)
	if err != nil {
		return release.File{}, err
	}
	const advice = `name a release with --release; in a clone, "make package" builds one in dist`
	isOwn := s.release == nil
	switch {
	case isOwn && platform != s.client && s.clone == "":
		return release.File{}, fmt.Errorf("wrong architecture: the host is %s, and this client is %s: "+
			`run "make install-client" in a clone, and keep the clone, or name a release with --release`, platform, s.client)
	case isOwn && f.packageKind != "":
		return release.File{}, fmt.Errorf("shoal was installed as a .%s package, so it needs a package: %s", f.packageKind, advice)
	case isOwn && platform != s.client:
		return release.File{Name: fmt.Sprintf("a build of %s for %s", s.clone, platform), Platform: platform, Kind: release.Archive}, nil
	case isOwn:
		return release.File{Name: "this client's binary", Platform: platform, Kind: release.Archive}, nil
	case f.packageKind != "":
		return s.release.Find(platform, f.packageKind)
	case f.binary != "" || f.packageManager == "":
		return s.release.Find(platform, release.Archive)
	case f.packageManager == "apt-get":
		return s.release.Find(platform, release.Deb, release.Archive)
	}
	return s.release.Find(platform, release.RPM, release.Archive)
}

// load returns the verified content of a file.
func (s source) load(ctx context.Context, file release.File) ([]byte, error) {
	if s.release == nil {
		return s.packOwnBinary(ctx, file.Platform)
	}
	dir, err := os.MkdirTemp("", "shoal-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path, err := s.release.Fetch(ctx, file, dir)
	if err != nil {
		return nil, err
	}
	// Extracting the binary checks its architecture. For an .rpm, the host does that.
	if file.Kind != release.RPM {
		if err := release.ExtractBinary(path, filepath.Join(dir, "shoal"), file.Platform); err != nil {
			return nil, err
		}
	}
	return bounded.ReadFile(path, release.MaxFileSize)
}

// needsBuild reports whether a file for a platform must be compiled first.
func (s source) needsBuild(platform release.Platform) bool {
	return s.release == nil && platform != s.client
}

// binaryFor returns this client's version of shoal for a platform.
func (s source) binaryFor(ctx context.Context, platform release.Platform) ([]byte, error) {
	if s.needsBuild(platform) {
		return buildInClone(ctx, s.clone, platform)
	}
	return bounded.ReadFile("/proc/self/exe", release.MaxFileSize)
}

// packOwnBinary returns an archive with the same layout as that of a release.
func (s source) packOwnBinary(ctx context.Context, platform release.Platform) ([]byte, error) {
	binary, err := s.binaryFor(ctx, platform)
	if err != nil {
		return nil, err
	}
	var packed bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // The level is valid.
	archive := tar.NewWriter(zipped)
	add := func(name string, mode int64, content []byte) error {
		if err := archive.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(content))}); err != nil {
			return err
		}
		_, err := archive.Write(content)
		return err
	}
	err = errors.Join(
		add(release.BinaryPath, 0o755, binary),
		add("usr/lib/systemd/system/shoal.service", 0o644, []byte(strings.ReplaceAll(s.system.Unit, "@BINDIR@", "/usr/bin"))),
		add("usr/lib/sysctl.d/60-shoal.conf", 0o644, []byte(s.system.Sysctl)),
		archive.Close(),
		zipped.Close(),
	)
	return packed.Bytes(), err
}
