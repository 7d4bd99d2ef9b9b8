package filecopy

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/lib/untar"
)

// Extract unpacks an archive whose top entry has the given name to a local destination. It replaces existing files.
func Extract(from io.Reader, name, destination string, o Options) error {
	x := &extraction{
		Options: o,
		top:     name,
		in:      untar.NewReader(from, untar.Rules{Top: name}),
		out:     untar.Writer{Replaces: true, KeepsOwner: o.KeepOwner, KeepsSetID: o.KeepOwner},
	}
	err := x.in.Each(func(h *tar.Header) error {
		if o.MapOwner != nil {
			h.Uid, h.Gid = o.MapOwner(h.Uid, h.Gid)
		}
		switch {
		case x.out.Root == nil:
			return x.begin(h, destination)
		case !x.isDir:
			return untar.Outside(h.Name)
		}
		return x.entry(h)
	})
	if x.out.Root == nil {
		return cmp.Or(err, errors.New("the source is not a file or directory that can be copied"))
	}
	defer x.out.Root.Close()
	err = cmp.Or(err, x.out.Finish())
	if x.newTop != nil {
		err = cmp.Or(err, x.out.SetDirAttributes(x.newTop))
	}
	return err
}

type extraction struct {
	Options
	top string
	in  *untar.Reader
	// out writes into the copied directory, or into the directory that contains the only copied file.
	out   untar.Writer
	isDir bool
	// newTop is the entry of the copied directory if that directory did not exist before.
	newTop *tar.Header
}

// begin opens the destination, and extracts the archive's first entry.
func (x *extraction) begin(h *tar.Header, destination string) error {
	x.isDir = h.Typeflag == tar.TypeDir
	if x.top == Contents && !x.isDir {
		return fmt.Errorf("the archive begins with the unexpected entry %q", h.Name)
	}
	if IsSpecial(h.FileInfo().Mode()) {
		return fmt.Errorf("cannot copy %s: it is a device or a named pipe", x.top)
	}
	target, err := localTarget(Source{x.top, x.isDir}, destination)
	if err != nil {
		return err
	}
	if !x.isDir {
		if h.Typeflag == tar.TypeLink {
			return untar.Outside(h.Linkname)
		}
		// A second copy to the same destination would follow the link to a directory that the task has chosen.
		if h.Typeflag == tar.TypeSymlink && target == filepath.Clean(destination) {
			return fmt.Errorf("%s is a symbolic link: use -L to copy its target, or copy the link into a directory", x.top)
		}
		if x.out.Root, err = os.OpenRoot(filepath.Dir(target)); err != nil {
			return err
		}
		h.Name = filepath.Base(target)
		return x.entry(h)
	}
	if info, err := os.Lstat(target); err != nil {
		if err := os.Mkdir(target, 0o700); err != nil {
			return err
		}
		x.newTop = h
	} else if !info.IsDir() {
		return fmt.Errorf("cannot replace the file or link %s with a directory", target)
	}
	x.out.Root, err = os.OpenRoot(target)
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
			return "", untar.Outside(from.Name)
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
	if err := x.out.Write(h, x.in); err != nil {
		return fmt.Errorf("write %s: %w", filepath.Join(x.out.Root.Name(), h.Name), err)
	}
	return nil
}
