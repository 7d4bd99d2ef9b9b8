package projectdir

import (
	"archive/tar"
	"io"
	"io/fs"
	"os"
	pathpkg "path"
	"path/filepath"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Layout is a directory without its files: the owners and modes of the directory and of its subdirectories.
type Layout []*tar.Header

// Layout returns what a new volume needs in order to look like a directory, or nil if a plain volume will do. users has the
// numeric users of the containers, and without lists directories to leave out.
//
// If the directory has files, or may have some, the layout has no subdirectories: a database does not initialize a directory
// that has the subdirectories of another database.
func (d Dir) Layout(path string, users []int, without []string) (layout Layout, hasFiles bool) {
	var top fs.FileInfo
	err := fs.WalkDir(os.DirFS(path), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case !e.IsDir() && isPlaceholder(e.Name()):
			return nil
		case !e.IsDir() || len(layout) >= api.MaxProjectEntries:
			return fs.ErrExist
		case name != "." && slices.Contains(without, filepath.Join(path, name)):
			return fs.SkipDir
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if top == nil {
			top = info
		}
		h, err := d.directoryHeader(name, info)
		layout = append(layout, h)
		return err
	})
	if hasFiles = err != nil; hasFiles {
		layout = layout[:min(len(layout), 1)]
	}
	if len(layout) == 0 || len(layout) == 1 && !d.isPrepared(top, users) {
		return nil, hasFiles
	}
	return layout, hasFiles
}

func (d Dir) directoryHeader(name string, info fs.FileInfo) (*tar.Header, error) {
	h, err := tar.FileInfoHeader(info, "")
	if err != nil {
		return nil, err
	}
	h.Name = pathpkg.Join(api.ProjectArchiveRoot, name)
	if _, _, isKnown := OwnerOf(info); !isKnown || d.Checkout {
		// Git has no owners, and Docker Desktop lets every user of a container write.
		h.Uid, h.Gid, h.Mode = usualOwner, usualOwner, 0o777
	}
	return h, nil
}

// isPrepared reports whether the owner or mode of a directory is meant for containers. A directory that only mkdir or Docker has
// created is not, and is better off with the owner that the image has for its mount point.
func (d Dir) isPrepared(info fs.FileInfo, users []int) bool {
	uid, gid, isKnown := OwnerOf(info)
	project, err := os.Stat(d.Path)
	if !isKnown || d.Checkout || err != nil {
		return false
	}
	projectUID, projectGID, _ := OwnerOf(project)
	hasOwner := uid != 0 && (uid != projectUID || slices.Contains(users, uid))
	hasGroup := gid != 0 && gid != projectGID
	isUsualMode := slices.Contains([]fs.FileMode{0o755, 0o775, project.Mode().Perm() &^ 0o002}, info.Mode().Perm())
	return hasOwner || hasGroup || !isUsualMode
}

// Pack writes the layout as a tar archive.
func (l Layout) Pack(to io.Writer) error {
	w := tar.NewWriter(to)
	for _, h := range l {
		if err := w.WriteHeader(h); err != nil {
			return err
		}
	}
	return w.Close()
}
