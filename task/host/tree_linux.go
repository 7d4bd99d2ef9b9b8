package host

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// These paths are relative to the directory usr of an archive.
const (
	treeBinary = "bin/shoal"
	treeUnit   = "lib/systemd/system/" + daemonUnit
	// treeScript is the script that packages run after their installation. The archive of a client's own binary has none.
	treeScript = "lib/shoal/service"
)

// installTree installs an unpacked archive as a package manager would, and returns the output of its script.
func (s *selfInstaller) installTree(ctx context.Context, isNew bool) (string, error) {
	usr := filepath.Join(s.Source, "usr")
	err := fs.WalkDir(os.DirFS(usr), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || name == treeBinary {
			return err
		}
		return s.installTreeFile(usr, name)
	})
	// The binary comes last, so that the next run repeats an interrupted installation.
	if err == nil && !hasSameContent(s.self, s.binary) {
		err = copyFile(s.self, s.binary, 0o755)
	}
	if err == nil && s.hasSystemd {
		err = s.run.systemctl(ctx, "daemon-reload")
	}
	if err != nil || !exists(filepath.Join(usr, treeScript)) {
		return "", err
	}
	action := "renew"
	if isNew {
		action = "start"
	}
	return s.run(ctx, filepath.Join(s.Prefix, treeScript), action)
}

func (s *selfInstaller) installTreeFile(usr, name string) error {
	source, target := filepath.Join(usr, name), filepath.Join(s.Prefix, name)
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	if name == treeUnit {
		content = bytes.ReplaceAll(content, []byte("/"+release.BinaryPath), []byte(s.binary))
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(target, content, info.Mode().Perm())
}

// copyFile replaces the target by a rename, which does not disturb the processes that run it.
func copyFile(source, target string, mode fs.FileMode) error {
	content, err := os.Open(source)
	if err != nil {
		return err
	}
	defer content.Close()
	return atomicfile.WriteWith(target, mode, func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	})
}
