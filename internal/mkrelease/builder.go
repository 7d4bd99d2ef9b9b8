package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// builder writes the files of one release.
type builder struct {
	settings
	tools    tools
	work     string // a temporary directory
	nodeTree string // the files of a Linux node; its binary is replaced for each architecture
	out      string // the release
}

func (b builder) writeAll(ctx context.Context) error {
	if err := b.tools.install(ctx, b.nodeTree); err != nil {
		return err
	}
	err := errors.Join(
		copyFile("scripts/service.sh", filepath.Join(b.nodeTree, "usr/lib/shoal/service"), 0o755),
		copyFile("LICENSE", filepath.Join(b.nodeTree, "usr/share/doc/shoal/copyright"), 0o644),
		os.Mkdir(b.out, 0o755),
	)
	if err != nil {
		return err
	}
	for _, p := range b.platforms {
		write := b.writeClient
		if p.OS == "linux" {
			write = b.writeNode
		}
		if err := write(ctx, p); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
	}
	if err := errors.Join(b.writeInstaller(), b.writeFormula()); err != nil {
		return err
	}
	return release.WriteIndex(b.out, release.Manifest{Version: b.version, Commit: b.commit, DataFormat: release.DataFormat}, b.key)
}

func (b builder) path(p release.Platform, kind release.Kind) string {
	return filepath.Join(b.out, release.FileName(b.version, p, kind))
}

func (b builder) writeNode(ctx context.Context, p release.Platform) error {
	if err := b.compileAndArchive(ctx, p, b.nodeTree, release.BinaryPath); err != nil {
		return err
	}
	if err := b.tools.pack(ctx, p, b.nodeTree, b.path(p, release.Deb)); err != nil {
		return err
	}
	return b.tools.pack(ctx, p, b.nodeTree, b.path(p, release.RPM))
}

func (b builder) writeClient(ctx context.Context, p release.Platform) error {
	tree := filepath.Join(b.work, p.OS+"-"+p.Arch)
	if err := copyFile("LICENSE", filepath.Join(tree, "LICENSE"), 0o644); err != nil {
		return err
	}
	if p.OS == "windows" {
		return b.compileAndArchive(ctx, p, tree, "shoal.exe")
	}
	// Manual pages and shell completion are the same as on Linux.
	if err := os.CopyFS(filepath.Join(tree, "share"), os.DirFS(filepath.Join(b.nodeTree, "usr/share"))); err != nil {
		return err
	}
	return b.compileAndArchive(ctx, p, tree, "shoal")
}

// compileAndArchive compiles the binary into a tree, and writes the platform's SBOM and archive.
func (b builder) compileAndArchive(ctx context.Context, p release.Platform, tree, name string) error {
	binary := filepath.Join(tree, name)
	info, err := b.tools.compile(ctx, p, binary)
	if err != nil {
		return err
	}
	if err := b.writeSBOM(p, binary, info); err != nil {
		return err
	}
	if err := normalize(tree, b.time); err != nil {
		return err
	}
	return writeArchive(b.path(p, release.Archive), os.DirFS(tree))
}

// writeInstaller copies install.sh, and makes the release's URL its default.
func (b builder) writeInstaller() error {
	script, err := os.ReadFile("install.sh")
	if err != nil {
		return err
	}
	script = bytes.Replace(script, []byte("default_url=''"), []byte("default_url='"+b.url+"'"), 1)
	return os.WriteFile(filepath.Join(b.out, "install.sh"), script, 0o755)
}

func copyFile(from, to string, mode fs.FileMode) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, content, mode)
}
