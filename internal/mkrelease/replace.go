package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// checkReplaceable returns an error if a directory has anything but the files of a release, such as a signing key.
func checkReplaceable(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("DIST: %w", err)
	}
	for _, entry := range entries {
		if !entry.Type().IsRegular() || !isReleaseFile(entry.Name()) {
			return fmt.Errorf("DIST %s contains %q, which is not part of a release: move it, or choose another directory",
				dir, entry.Name())
		}
	}
	return nil
}

func isReleaseFile(name string) bool {
	for _, pattern := range []string{
		release.ChecksumFile, release.SignatureFile, release.ManifestFile, "install.sh", formulaFile,
		"shoal-[0-9]*.tar.gz", "shoal-[0-9]*.zip", "shoal-[0-9]*.rpm", "shoal_[0-9]*.deb", "shoal-[0-9]*.sbom.json",
	} {
		if matches, _ := filepath.Match(pattern, name); matches {
			return true
		}
	}
	return false
}

// replace replaces the release in a directory with the one in another directory, which may be on another file system.
func replace(dir, from string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		if !isReleaseFile(entry.Name()) {
			continue // It was put there during the build.
		}
		if err := os.Remove(filepath.Join(dir, entry.Name())); err != nil {
			return err
		}
	}
	return os.CopyFS(dir, os.DirFS(from))
}
