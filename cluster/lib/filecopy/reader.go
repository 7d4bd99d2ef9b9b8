package filecopy

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"path"
)

// reader reads an archive whose entries must all be below one top entry.
type reader struct {
	*tar.Reader
	top      string
	symlinks map[string]bool
}

func newReader(from io.Reader, top string) *reader {
	return &reader{Reader: tar.NewReader(from), top: top, symlinks: map[string]bool{}}
}

// each calls visit for every entry. The entry's name and the target of a hard link are relative to the top entry.
func (r *reader) each(visit func(*tar.Header) error) error {
	for {
		h, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, tar.ErrHeader), errors.Is(err, io.ErrUnexpectedEOF):
			return fmt.Errorf("the data is not a complete tar archive: %w", err)
		case err != nil:
			return err
		case h.Typeflag == tar.TypeXGlobalHeader:
			continue
		}
		if h.Name, err = r.relative(h.Name); err != nil {
			return err
		}
		if h.Typeflag == tar.TypeLink {
			if h.Linkname, err = r.relative(h.Linkname); err != nil {
				return err
			}
		}
		if h.Typeflag == tar.TypeSymlink || h.Typeflag == tar.TypeLink && r.symlinks[h.Linkname] {
			r.symlinks[h.Name] = true
		}
		if err := visit(h); err != nil {
			return err
		}
	}
}

// relative is like below, but also rejects a path through a symbolic link of the archive.
func (r *reader) relative(entry string) (string, error) {
	name, err := below(r.top, entry)
	for dir := name; err == nil && dir != "."; {
		dir = path.Dir(dir)
		if r.symlinks[dir] {
			return "", outside(entry)
		}
	}
	return name, err
}

// Rename copies an archive, and changes the name of its top entry. It drops extended attributes, which can grant
// capabilities. The function keep gets each renamed entry, and can skip or reject it.
func Rename(to io.Writer, from io.Reader, oldName, newName string, keep func(*tar.Header) (bool, error)) error {
	in, out := newReader(from, oldName), tar.NewWriter(to)
	err := in.each(func(old *tar.Header) error {
		h := &tar.Header{
			Typeflag: old.Typeflag, Name: path.Join(newName, old.Name), Linkname: old.Linkname, Size: old.Size,
			Mode: old.Mode, Uid: old.Uid, Gid: old.Gid, ModTime: old.ModTime, Devmajor: old.Devmajor, Devminor: old.Devminor,
		}
		switch h.Typeflag {
		case tar.TypeLink:
			h.Linkname = path.Join(newName, h.Linkname)
		case tar.TypeDir:
			h.Name += "/"
		case tar.TypeGNUSparse:
			h.Typeflag = tar.TypeReg // The reader fills the holes.
		}
		if isKept, err := keep(h); err != nil || !isKept {
			return err
		}
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		_, err := io.Copy(out, in)
		return err
	})
	if err != nil {
		return err
	}
	return out.Close()
}
