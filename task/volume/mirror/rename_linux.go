package mirror

import (
	"fmt"

	"shoal/task/volume/tree"
)

// readRename reads a frameRename, and returns the kind of the next frame. A replay may rename any number
// of times, because the old name is in no later tree, and the new one in no earlier tree.
func (u *update) readRename(r *frameReader, w *fileWriter) (byte, error) {
	from, to := r.Path(), r.Path()
	if r.Err != nil {
		return 0, r.Err
	}
	if u.renamed == nil {
		u.renamed, u.linked = map[string]string{}, tree.LinkTargets(u.old)
	}
	f := find(u.old, from)
	_, taken := u.written[to]
	if f == nil || f.Kind != tree.Regular || u.linked[from] || u.renamed[from] != "" ||
		taken || find(u.old, to) != nil || tree.Parent(from) != tree.Parent(to) {
		return 0, fmt.Errorf("%q cannot be renamed to %q", from, to)
	}
	u.renamed[from], u.written[to] = to, f.Extents
	if err := w.rename(from, to); err != nil {
		return 0, err
	}
	return r.next()
}

// checkRenames returns an error unless the new tree has each renamed file, and nothing under its old name.
func (u *update) checkRenames() error {
	for from, to := range u.renamed {
		_, written := u.written[from]
		if f := find(u.files, to); written || find(u.files, from) != nil || f == nil || f.Kind != tree.Regular {
			return fmt.Errorf("the rename of %q to %q does not last", from, to)
		}
	}
	return nil
}
