package filecopy

import (
	"archive/tar"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Extract unpacks an archive whose top entry has the given name to a local destination. All writes go through an os.Root,
// so neither names nor links can lead outside the destination. A file is replaced only when its new content is complete.
func Extract(from io.Reader, name, destination string, o Options) error {
	x := &extraction{Options: o, in: newReader(from, name)}
	err := x.in.each(func(h *tar.Header) error {
		if x.root == nil {
			return x.begin(h, destination)
		}
		if !x.isDir {
			return outside(h.Name)
		}
		return x.entry(h)
	})
	if x.root == nil {
		return cmp.Or(err, errors.New("the source is not a file or directory that can be copied"))
	}
	defer x.root.Close()
	// Directories get their attributes last, because they may be read-only.
	for _, h := range slices.Backward(x.newDirs) {
		err = cmp.Or(err, x.setAttributes(h.Name, h))
	}
	return err
}

type extraction struct {
	Options
	in      *reader
	root    *os.Root // root is the copied directory, or the directory that contains the only copied file.
	isDir   bool
	newDirs []*tar.Header
}

// begin opens the destination, and extracts the archive's first entry.
func (x *extraction) begin(h *tar.Header, destination string) error {
	x.isDir = h.Typeflag == tar.TypeDir
	if h.Name != "." || x.in.top == Contents && !x.isDir {
		return fmt.Errorf("the archive begins with the unexpected entry %q", h.Name)
	}
	if IsSpecial(h.FileInfo().Mode()) {
		return fmt.Errorf("cannot copy %s: it is a device or a named pipe", x.in.top)
	}
	target, err := localTarget(Source{x.in.top, x.isDir}, destination)
	if err != nil {
		return err
	}
	if !x.isDir {
		if h.Typeflag == tar.TypeLink {
			return outside(h.Linkname)
		}
		// A second copy to the same destination would follow the link to a directory that the task has chosen.
		if h.Typeflag == tar.TypeSymlink && target == filepath.Clean(destination) {
			return fmt.Errorf("%s is a symbolic link: use -L to copy its target, or copy the link into a directory", x.in.top)
		}
		if x.root, err = os.OpenRoot(filepath.Dir(target)); err != nil {
			return err
		}
		h.Name = filepath.Base(target)
		return x.entry(h)
	}
	if info, err := os.Lstat(target); err != nil {
		if err := os.Mkdir(target, 0o700); err != nil {
			return err
		}
		x.newDirs = append(x.newDirs, h)
	} else if !info.IsDir() {
		return fmt.Errorf("cannot replace the file or link %s with a directory", target)
	}
	x.root, err = os.OpenRoot(target)
	return err
}

// localTarget returns the path that the top entry gets.
func localTarget(from Source, destination string) (string, error) {
	info, err := os.Stat(destination)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	goesInside, err := GoesInside(from, Destination{Path: filepath.ToSlash(destination), Exists: err == nil, IsDir: err == nil && info.IsDir()})
	if err != nil {
		return "", err
	}
	if goesInside {
		if !filepath.IsLocal(from.Name) {
			return "", outside(from.Name)
		}
		dir, err := filepath.EvalSymlinks(destination)
		return filepath.Join(dir, from.Name), err
	}
	// An earlier copy may have created the link, so the task could have chosen its target.
	if info, err := os.Lstat(destination); err == nil && !info.Mode().IsRegular() {
		return "", fmt.Errorf("the destination %s is a link or a special file: name a regular file or a directory", destination)
	}
	return filepath.Clean(destination), nil
}

func (x *extraction) entry(h *tar.Header) error {
	if IsSpecial(h.FileInfo().Mode()) {
		x.Skipped(h.Name)
		return nil
	}
	isDir := h.Typeflag == tar.TypeDir
	old, err := x.root.Lstat(h.Name)
	switch {
	case err == nil && old.IsDir() && !isDir:
		err = errors.New("cannot replace a directory with a file")
	case err == nil && !old.IsDir() && isDir:
		err = errors.New("cannot replace a file or link with a directory")
	case !isDir:
		err = x.replace(h)
	case err != nil:
		if err = x.root.Mkdir(h.Name, 0o700); err == nil {
			x.newDirs = append(x.newDirs, h)
		}
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", filepath.Join(x.root.Name(), h.Name), err)
	}
	return nil
}

// replace creates a file or link under a temporary name, and renames it. So it never writes through an existing link.
func (x *extraction) replace(h *tar.Header) (err error) {
	temporary := filepath.Join(filepath.Dir(h.Name), ".shoal-cp-"+rand.Text())
	defer func() { _ = x.root.Remove(temporary) }()
	switch h.Typeflag {
	case tar.TypeLink:
		err = x.root.Link(h.Linkname, temporary)
	case tar.TypeSymlink:
		err = x.root.Symlink(h.Linkname, temporary)
	default:
		err = x.writeFile(temporary)
	}
	if err == nil && h.Typeflag != tar.TypeLink {
		err = x.setAttributes(temporary, h)
	}
	if err != nil {
		return err
	}
	return x.root.Rename(temporary, h.Name)
}

func (x *extraction) writeFile(name string) error {
	file, err := x.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, x.in)
	return cmp.Or(err, file.Close())
}

func (x *extraction) setAttributes(name string, h *tar.Header) error {
	mode := h.FileInfo().Mode()
	if x.MapOwner != nil {
		h.Uid, h.Gid = x.MapOwner(h.Uid, h.Gid)
	}
	if !x.KeepOwner {
		mode &^= fs.ModeSetuid | fs.ModeSetgid
	} else if err := x.root.Lchown(name, h.Uid, h.Gid); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeSymlink {
		return nil
	}
	return cmp.Or(x.root.Chtimes(name, h.ModTime, h.ModTime), x.root.Chmod(name, mode))
}
