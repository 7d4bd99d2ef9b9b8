package projectfiles

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/untar"
)

// ErrInvalid means that an archive is damaged, exceeds a limit, or has an entry that is not allowed.
var ErrInvalid = untar.ErrInvalid

// maxName limits paths and symlink targets, because the manifest keeps all of them in memory.
const maxName = 1024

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
}

var archiveRules = untar.Rules{
	Top:        api.ProjectArchiveRoot,
	MaxEntries: api.MaxProjectEntries,
	MaxBytes:   api.MaxProjectBytes,
	MaxName:    maxName,
}

// unpack reads the compressed archive that a function writes.
func (u *unpacker) unpack(writeArchive func(io.Writer) error) error {
	compressed, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := writeArchive(w)
		_ = w.CloseWithError(err) // It always returns nil.
		written <- err
	}()
	err := errors.Join(u.unpackFrom(compressed), compressed.Close())
	// A blob that cannot be read does not make the archive invalid.
	if failed := <-written; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return failed
	}
	return err
}

func (u *unpacker) unpackFrom(compressed io.Reader) error {
	plain, err := gzip.NewReader(compressed)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	u.manifest = manifest{}
	in := untar.NewReader(decompressed{io.LimitReader(plain, api.MaxPackedProjectBytes)}, archiveRules)
	out := &untar.Writer{Root: u.root, KeepsOwner: true}
	err = in.Each(func(h *tar.Header) error { return u.add(h, in, out) })
	if err == nil && len(u.manifest) == 0 {
		err = untar.Invalid("the archive is empty")
	}
	return errors.Join(err, out.Finish())
}

// decompressed reads from a gzip stream, and reports its errors as damage of the archive.
type decompressed struct{ io.Reader }

func (d decompressed) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return n, err
}

// add records an entry in the manifest, and writes the entry if it is wanted.
func (u *unpacker) add(h *tar.Header, content io.Reader, out *untar.Writer) error {
	if _, duplicate := u.manifest[h.Name]; duplicate {
		return untar.Invalid("the archive has the entry %.100q twice", h.Name)
	}
	o := original{Mode: fs.FileMode(h.Mode).Perm()}
	o.UID, o.GID = u.ids.onHost(h.Uid, h.Gid)
	entry := &tar.Header{Typeflag: h.Typeflag, Name: path.Join(u.to, h.Name), Linkname: h.Linkname, Mode: int64(o.Mode), Uid: o.UID, Gid: o.GID}
	switch {
	case h.Uid < 0 || h.Gid < 0: // Adding the host's offset would turn them into IDs outside of the container's range.
		return untar.Invalid("the archive entry %.100q has the invalid owner %d:%d", h.Name, h.Uid, h.Gid)
	case h.Typeflag == tar.TypeDir:
		o.Mode |= fs.ModeDir
	case h.Typeflag == tar.TypeSymlink && h.Name != ".":
		o.Mode, o.Content = fs.ModeSymlink|fs.ModePerm, h.Linkname
	case h.Typeflag == tar.TypeReg:
		// The time is recent, because web servers derive ETags from it. It is in the past, so that any write changes it.
		entry.ModTime = time.Now().Add(-time.Second).Truncate(time.Second)
	default:
		return untar.Invalid("the archive entry %.100q has a type that is not supported", h.Name)
	}
	if u.wanted(h.Name) {
		hash := sha256.New()
		if err := out.Write(entry, io.TeeReader(content, hash)); err != nil {
			return err
		}
		if o.Mode.IsRegular() {
			o.Content, o.Size, o.Time = hex.EncodeToString(hash.Sum(nil)), h.Size, entry.ModTime.UnixNano()
		}
	}
	u.manifest[h.Name] = o
	return nil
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
