package filecopy

import (
	"archive/tar"
	"io"
	"path"

	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/lib/untar"
)

// Rename copies an archive, and changes the name of its top entry. It drops extended attributes, which can grant
// capabilities. The function keep gets each renamed entry, and can skip or reject it.
func Rename(to io.Writer, from io.Reader, oldName, newName string, keep func(*tar.Header) (bool, error)) error {
	in := untar.NewReader(from, untar.Rules{Top: oldName, AllowsMissingParents: true})
	out := tar.NewWriter(to)
	buffer := make([]byte, bulk.BlockSize)
	err := in.Each(func(old *tar.Header) error {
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
		_, err := io.CopyBuffer(out, in, buffer)
		return err
	})
	if err != nil {
		return err
	}
	return out.Close()
}
