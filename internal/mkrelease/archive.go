package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// normalize removes the influence of the clock and the umask from a tree.
func normalize(tree string, modified time.Time) error {
	return filepath.Walk(tree, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		mode := fs.FileMode(0o644)
		if info.Mode()&0o100 != 0 {
			mode = 0o755
		}
		return errors.Join(os.Chmod(path, mode), os.Chtimes(path, modified, modified))
	})
}

// writeArchive writes a .zip or a .tar.gz. Unlike the writers' AddFS, it records neither owners nor the time zone.
func writeArchive(path string, tree fs.FS) error {
	return atomicfile.WriteWith(path, 0o644, func(w io.Writer) error {
		if filepath.Ext(path) == ".zip" {
			return writeZip(w, tree)
		}
		return writeTarGz(w, tree)
	})
}

func writeTarGz(w io.Writer, tree fs.FS) error {
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	err := addEntries(tree, func(name string, info fs.FileInfo) (io.Writer, error) {
		header := &tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}
		if !info.IsDir() {
			header.Typeflag, header.Size = tar.TypeReg, info.Size()
		}
		return archive, archive.WriteHeader(header)
	})
	return errors.Join(err, archive.Close(), compressed.Close())
}

func writeZip(w io.Writer, tree fs.FS) error {
	archive := zip.NewWriter(w)
	err := addEntries(tree, func(name string, info fs.FileInfo) (io.Writer, error) {
		header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: info.ModTime().UTC()}
		header.SetMode(info.Mode())
		return archive.CreateHeader(header)
	})
	return errors.Join(err, archive.Close())
}

// addEntries calls create for each file and directory in lexical order, and writes each file's content to the result.
func addEntries(tree fs.FS, create func(name string, info fs.FileInfo) (io.Writer, error)) error {
	return fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if info.IsDir() {
			_, err := create(name+"/", info)
			return err
		}
		content, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		w, err := create(name, info)
		if err == nil {
			_, err = w.Write(content)
		}
		return err
	})
}
