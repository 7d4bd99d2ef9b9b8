package mirror

import (
	"context"
	"errors"
	"slices"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Clone saves the version of a replica that the next Commit replaces in another directory of the same file system.
// Files that the commit removes become hard links, so the clone of a replica that is about to be emptied needs no space.
type Clone struct {
	from, to       string
	files          []tree.File
	copied, linked []*tree.File
}

// PlanClone plans a clone into an empty directory, between Receive and Commit. It returns nil for a replica without a
// version, which Receive has changed already.
func (r *Replica) PlanClone(to string) *Clone {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.received
	if u == nil {
		return nil
	}
	c := &Clone{from: r.path(dataName), to: to, files: u.base.Files()}
	hasLinks := tree.LinkTargets(c.files)
	for i := range c.files {
		switch f := &c.files[i]; {
		case f.Kind != tree.Regular:
		case find(u.old, f.Path) == nil || find(u.files, f.Path) != nil || u.renamed[f.Path] != "" || hasLinks[f.Path]:
			c.copied = append(c.copied, f)
		default:
			c.linked = append(c.linked, f)
		}
	}
	return c
}

// Space returns how many bytes Copy writes.
func (c *Clone) Space() (bytes int64) {
	for _, f := range c.copied {
		for _, e := range f.Extents {
			bytes += e.Length
		}
	}
	return bytes
}

// Copy is the slow part of the clone. It does not change the replica.
func (c *Clone) Copy(ctx context.Context) error {
	return c.write(func(from, to *tree.Dir) error {
		for _, f := range c.copied {
			if err := from.CopyTo(ctx, to, f); err != nil {
				return err
			}
		}
		return nil
	})
}

// Finish completes the clone. Commit must follow at once: the hard links change the stamps of the replica's files, so
// without a commit the replica has no version until the next round.
func (c *Clone) Finish() error {
	return c.write(func(from, to *tree.Dir) error {
		for _, f := range c.linked {
			if err := from.LinkTo(to, f.Path); err != nil {
				return err
			}
		}
		var others, directories []tree.Entry
		for _, f := range c.files {
			if f.Kind == tree.Directory {
				directories = append(directories, f.Entry)
			} else {
				others = append(others, f.Entry)
			}
		}
		slices.Reverse(directories)
		for _, e := range append(others, directories...) {
			// An attribute without a name stands for the attributes that the replica could not store; see putFile.
			e.Xattrs = slices.DeleteFunc(slices.Clone(e.Xattrs), func(x tree.Xattr) bool { return x.Name == "" })
			if err := to.Put(&e); err != nil && !errors.Is(err, tree.ErrXattrsNotStored) {
				return err
			}
		}
		return nil
	})
}

// write calls change with both trees, and syncs the result to disk.
func (c *Clone) write(change func(from, to *tree.Dir) error) error {
	from, err := tree.Open(c.from)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := tree.Open(c.to)
	if err != nil {
		return err
	}
	defer to.Close()
	if err := change(from, to); err != nil {
		return err
	}
	return to.SyncAll()
}
