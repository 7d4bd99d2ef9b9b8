package projectfiles

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"strings"
	"time"

	"shoal/cluster/api"
)

// ErrInvalid means that an archive is damaged, exceeds a limit, or has an entry that is not allowed.
var ErrInvalid = errors.New("invalid archive")

const (
	// maxName limits paths and symlink targets, because the manifest keeps all of them in memory.
	maxName = 1024
	// maxUnpacked limits the decompressed stream, including the tar headers.
	maxUnpacked = api.MaxProjectBytes + api.MaxProjectEntries*(8<<10)
)

// manifest describes a version as it was unpacked. Its keys are paths below the mounted directory, and "." is the
// mounted directory or file itself.
type manifest map[string]original

// original is a file, directory or symlink as it came from the archive.
type original struct {
	Mode     fs.FileMode
	UID, GID int
	// Content is the hash of a file, or the target of a symlink.
	Content string `json:",omitempty"`
	// Size and Time show without reading a file that it has not changed.
	Size, Time int64 `json:",omitempty"`
}

// unpacker writes an archive to a path in a root. Any user who may deploy a service can craft the archive.
type unpacker struct {
	root *os.Root
	to   string
	ids  IDMap
	// wanted selects the entries that are written. All other entries are only checked.
	wanted func(name string) bool

	manifest manifest
	bytes    int64
}

func (u *unpacker) unpack(parts [][]byte) error {
	var readers []io.Reader
	for _, part := range parts {
		readers = append(readers, bytes.NewReader(part))
	}
	plain, err := gzip.NewReader(io.MultiReader(readers...))
	if err != nil {
		return fmt.Errorf("%w: %v", ErrInvalid, err)
	}
	u.manifest = manifest{}
	archive := tar.NewReader(io.LimitReader(plain, maxUnpacked))
	for {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && len(u.manifest) > 0:
			return nil
		case err != nil:
			return fmt.Errorf("%w: %v", ErrInvalid, err)
		}
		name, err := u.check(h)
		if err != nil {
			return fmt.Errorf("%w: entry %.100q %v", ErrInvalid, h.Name, err)
		}
		if err := u.write(name, h, archive); err != nil {
			return err
		}
	}
}

// check validates an entry and returns its key in the manifest. The parent of each entry must be a directory that an
// earlier entry created, so nothing is ever written through a symlink.
func (u *unpacker) check(h *tar.Header) (string, error) {
	name, below := strings.CutPrefix(h.Name, api.ProjectArchiveRoot+"/")
	if !below {
		name = "."
	}
	_, duplicate := u.manifest[name]
	isOwner := func(id int) bool { return id >= 0 && id < math.MaxInt32 }
	switch {
	case len(h.Name) > maxName || len(h.Linkname) > maxName:
		return "", fmt.Errorf("has a path of more than %d bytes", maxName)
	case path.Join(api.ProjectArchiveRoot, name) != h.Name || duplicate || below && !u.manifest[path.Dir(name)].Mode.IsDir():
		return "", errors.New("is not a new path inside a directory of the archive")
	case h.Typeflag != tar.TypeDir && h.Typeflag != tar.TypeReg && (h.Typeflag != tar.TypeSymlink || !below):
		return "", errors.New("has a type that is not supported")
	case !isOwner(h.Uid) || !isOwner(h.Gid):
		return "", fmt.Errorf("has the invalid owner %d:%d", h.Uid, h.Gid)
	case len(u.manifest) >= api.MaxProjectEntries:
		return "", fmt.Errorf("exceeds the limit of %d entries", api.MaxProjectEntries)
	case h.Size < 0 || h.Size > api.MaxProjectBytes-u.bytes:
		return "", fmt.Errorf("exceeds the limit of %d MiB", api.MaxProjectBytes>>20)
	}
	u.bytes += h.Size
	return name, nil
}

func (u *unpacker) write(name string, h *tar.Header, content io.Reader) (err error) {
	o := original{Mode: fs.FileMode(h.Mode).Perm()} // Perm drops the setuid and setgid bits.
	o.UID, o.GID = u.ids.onHost(h.Uid, h.Gid)
	switch h.Typeflag {
	case tar.TypeDir:
		o.Mode |= fs.ModeDir
	case tar.TypeSymlink:
		o.Mode, o.Content = fs.ModeSymlink|fs.ModePerm, h.Linkname
	}
	defer func() { u.manifest[name] = o }()
	if !u.wanted(name) {
		return nil
	}
	to := path.Join(u.to, name)
	switch h.Typeflag {
	case tar.TypeSymlink:
		return errors.Join(u.root.Symlink(h.Linkname, to), u.root.Lchown(to, o.UID, o.GID))
	case tar.TypeDir:
		err = u.root.Mkdir(to, 0o700)
	default:
		err = u.writeFile(to, content, &o)
	}
	if err != nil {
		return err
	}
	return setOwnerAndMode(u.root, to, o.UID, o.GID, o.Mode)
}

func (u *unpacker) writeFile(to string, content io.Reader, o *original) error {
	f, err := u.root.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	hash := sha256.New()
	o.Size, err = io.Copy(io.MultiWriter(f, hash), content)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: %v", ErrInvalid, err)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	// The time is recent, because web servers derive ETags from it. It is in the past, so that any write changes it.
	modified := time.Now().Add(-time.Second).Truncate(time.Second)
	o.Content, o.Time = hex.EncodeToString(hash.Sum(nil)), modified.UnixNano()
	return u.root.Chtimes(to, modified, modified)
}

// manyFiles is the number of files above which flushing the whole file system is faster than flushing each file.
const manyFiles = 100

// flush writes the unpacked files to disk. A file that a power failure truncates would count as changed by a container.
func (u *unpacker) flush() error {
	for name, o := range u.manifest {
		if o.Mode&fs.ModeSymlink != 0 {
			continue
		}
		f, err := u.root.Open(path.Join(u.to, name))
		if err != nil {
			return err
		}
		if len(u.manifest) > manyFiles {
			return errors.Join(syncFileSystem(f), f.Close())
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// IDMap holds the host's user and group ID of root in containers. They are 0 unless the engine uses userns-remap.
type IDMap struct{ UID, GID int }

// remappedIDs is the number of IDs that a container has with userns-remap.
const remappedIDs = 65536

func (m IDMap) onHost(uid, gid int) (int, int) {
	if m != (IDMap{}) && (uid >= remappedIDs || gid >= remappedIDs) {
		return m.UID, m.GID
	}
	return m.UID + uid, m.GID + gid
}
