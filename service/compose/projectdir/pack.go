package projectdir

import (
	"archive/tar"
	"errors"
	"fmt"
	"io/fs"
	"os"
	pathpkg "path"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

// ErrTooLarge means that a file or directory exceeds a limit of archives.
var ErrTooLarge = errors.New("too large")

// Archive is a packed file or directory. The same files always give the same archive, whatever their times are.
type Archive struct {
	// Blobs identify the parts, which are gzip streams of at most api.MaxProjectPart bytes. Their concatenation
	// decompresses to a tar archive.
	Blobs []api.Blob
	Summary
	// Parts has the data of the first parts, as far as PackOptions.Budget allows.
	Parts [][]byte
	Files int
	Bytes int64 // the size of the files
	// Ignored lists the paths that were left out because git ignores them. Special lists the sockets, devices and
	// named pipes that were left out. These paths are relative to the packed directory.
	Ignored, Special []string
	// Untracked lists the files in the archive that git does not track. Only List sets it.
	Untracked []string

	packer *packer
}

// PackOptions select the files of an archive.
type PackOptions struct {
	// WithIgnored includes the files that git ignores.
	WithIgnored bool
	// Without lists directories whose content is left out.
	Without []string
	// Budget, if set, is the memory that is left for the compressed parts of several archives. Parts beyond the budget
	// are read again if they are needed.
	Budget *int
}

// Pack packs a file or directory. It checks the limits before it reads any file.
func (d Dir) Pack(path string, options PackOptions) (*Archive, error) {
	p, err := d.newPacker(path, options)
	if err != nil {
		return nil, err
	}
	p.archive.packer = p
	return &p.archive, p.pack()
}

// List is like Pack, but reads no file, and returns an archive without parts.
func (d Dir) List(path string, options PackOptions) (*Archive, error) {
	p, err := d.newPacker(path, options)
	if err != nil {
		return nil, err
	}
	p.archive.Untracked = p.untracked()
	return &p.archive, nil
}

func (d Dir) newPacker(path string, options PackOptions) (*packer, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	p := &packer{dir: d, options: options, root: path}
	p.options.WithIgnored = options.WithIgnored || d.Checkout
	if runtime.GOOS == "windows" {
		p.modes = ReadWindowsModes(path)
	}
	var rules ignoreRules
	if info.IsDir() && !p.options.WithIgnored {
		rules, _ = d.rules(path)
	}
	return p, p.list(path, info, rules)
}

type packer struct {
	dir     Dir
	options PackOptions
	root    string
	entries []entry
	archive Archive
	modes   WindowsModes // nil on other systems
}

type entry struct {
	path   string
	header *tar.Header
}

// list adds a path and everything below it. For a directory, rules are those that apply to its entries.
func (p *packer) list(path string, info fs.FileInfo, rules ignoreRules) error {
	header, err := p.header(path, info)
	if err != nil {
		return err
	}
	p.entries = append(p.entries, entry{path: path, header: header})
	p.archive.Bytes += header.Size
	switch {
	case p.archive.Bytes > api.MaxProjectBytes:
		return fmt.Errorf("%w: its size is more than %d GiB", ErrTooLarge, api.MaxProjectBytes>>30)
	case len(p.entries) > api.MaxProjectEntries:
		return fmt.Errorf("%w: it has more than %d files and directories", ErrTooLarge, api.MaxProjectEntries)
	case !info.IsDir():
		p.archive.Files++
		return nil
	}
	children, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, child := range children {
		if err := p.listChild(filepath.Join(path, child.Name()), child, rules); err != nil {
			return err
		}
	}
	return nil
}

func (p *packer) listChild(path string, child fs.DirEntry, rules ignoreRules) error {
	switch {
	// An excluded directory is not even listed, so that the archive is the same whether or not the directory exists.
	case child.Name() == ".git" || child.Name() == ".DS_Store" || slices.Contains(p.options.Without, path):
		return nil
	case rules.ignores(path, child.IsDir()):
		p.archive.Ignored = append(p.archive.Ignored, p.relative(path))
		return nil
	case child.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0:
		p.archive.Special = append(p.archive.Special, p.relative(path))
		return nil
	}
	info, err := child.Info()
	if err != nil {
		return err
	}
	if info.IsDir() && !p.options.WithIgnored {
		rules = rules.enter(path)
	}
	return p.list(path, info, rules)
}

func (p *packer) relative(path string) string {
	below, _ := filepath.Rel(p.root, path) // Rel cannot fail, because path was built from the root.
	return filepath.ToSlash(below)
}

// usualOwner owns the files if their real owner means nothing in a container. It is the ID of the first user of a
// Linux machine, and of the unprivileged user in most images.
const usualOwner = 1000

func (p *packer) header(path string, info fs.FileInfo) (*tar.Header, error) {
	h := &tar.Header{Name: pathpkg.Join(api.ProjectArchiveRoot, p.relative(path)), Mode: int64(info.Mode().Perm())}
	h.Uid, h.Gid = usualOwner, usualOwner
	if uid, gid, ok := OwnerOf(info); ok && !p.dir.Checkout {
		h.Uid, h.Gid = uid, gid
	}
	switch {
	case p.modes != nil:
		h.Mode = int64(p.modes.Of(path))
	case p.dir.Checkout && h.Mode&0o100 != 0:
		h.Mode = 0o755
	case p.dir.Checkout:
		h.Mode = 0o644
	}
	switch {
	case info.IsDir():
		h.Typeflag = tar.TypeDir
	case info.Mode().IsRegular():
		h.Typeflag, h.Size = tar.TypeReg, info.Size()
	default:
		target, err := os.Readlink(path)
		if err == nil {
			err = errUnfetched(placeholder.KindOf(target), path)
		}
		if err != nil {
			return nil, err
		}
		h.Typeflag, h.Linkname, h.Mode = tar.TypeSymlink, filepath.ToSlash(target), 0o777
	}
	return h, nil
}
