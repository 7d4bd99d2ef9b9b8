package filecopy

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
)

// Options apply to Pack and Extract.
type Options struct {
	// KeepOwner keeps user and group IDs, and the setuid and setgid bits. Otherwise packed files belong to root, and
	// extracted files to the current user.
	KeepOwner bool
	// MapOwner, if set, changes the IDs that KeepOwner keeps.
	MapOwner func(uid, gid int) (int, int)
	// Skipped is called for each device, socket and named pipe.
	Skipped func(name string)
}

// setIDBits are the setuid and setgid bits in the mode of a tar header.
const setIDBits = 0o6000

// Pack writes a local file or directory as an archive whose top entry has the given name. It follows no symbolic links.
func Pack(to io.Writer, source, name string, o Options) error {
	out := tar.NewWriter(to)
	buffer := make([]byte, bulk.BlockSize)
	err := filepath.Walk(source, func(file string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if IsSpecial(info.Mode()) {
			o.Skipped(file)
			return nil
		}
		relative, err := filepath.Rel(source, file)
		if err != nil {
			return err
		}
		h, err := headerOf(file, info, o)
		if err != nil {
			return err
		}
		h.Name = path.Join(name, filepath.ToSlash(relative))
		return packEntry(out, h, file, buffer)
	})
	if err != nil {
		return err
	}
	return out.Close()
}

// IsSpecial reports whether a file is neither a regular file, a directory nor a symbolic link.
func IsSpecial(mode fs.FileMode) bool { return mode.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 }

func headerOf(file string, info fs.FileInfo, o Options) (h *tar.Header, err error) {
	var target string
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err = os.Readlink(file); err != nil {
			return nil, err
		}
	}
	if h, err = tar.FileInfoHeader(info, filepath.ToSlash(target)); err != nil {
		return nil, err
	}
	h.ModTime = h.ModTime.Truncate(time.Second) // The tar writer would round it, possibly into the future.
	if o.MapOwner != nil {
		h.Uid, h.Gid = o.MapOwner(h.Uid, h.Gid)
	}
	if !o.KeepOwner {
		h.Uid, h.Gid = 0, 0
		h.Mode &^= setIDBits
	}
	if runtime.GOOS == "windows" { // Windows reports files as writable for everybody, and never as executable.
		h.Mode = h.Mode&0o755 | 0o111
	}
	return h, nil
}

func packEntry(out *tar.Writer, h *tar.Header, file string, buffer []byte) error {
	if h.Typeflag != tar.TypeReg {
		return out.WriteHeader(h)
	}
	// Open the file first, because the receiver removes its old file when it gets the header.
	content, err := os.Open(file)
	if err != nil {
		return err
	}
	defer content.Close()
	if err := out.WriteHeader(h); err != nil {
		return err
	}
	copied, err := io.CopyBuffer(out, io.LimitReader(content, h.Size), buffer)
	if err == nil && copied < h.Size {
		err = errors.New("the file has become shorter")
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", file, err)
	}
	return out.Flush()
}
