package mirror

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// maxIndividualSyncs is the largest number of files that are synced individually. For more files, syncing the whole
// file system is faster, although that also waits for the data of other processes.
const maxIndividualSyncs = 256

// plan lists the changes of an update other than writing file content. It describes the final state, not the
// steps that the source took, so it can be applied again after an interruption at any point.
type plan struct {
	remove []string
	put    []int // put lists the files to create or update, as ascending positions in the new tree's file list.
}

func (u *update) plan() plan {
	dirty := map[string]bool{}
	mark := func(path string) { // also mark the parents, because a change in a directory changes its modification time
		for ; !dirty[path]; path = tree.Parent(path) {
			dirty[path] = true
		}
	}
	for _, path := range u.changed {
		mark(path)
	}
	for path := range u.written {
		mark(path)
		// If a directory was temporarily a file during an initial transfer, the directory was really replaced
		// on disk, so its contents must be recreated.
		if i, ok := position(u.files, path); ok {
			for i++; i < len(u.files) && strings.HasPrefix(u.files[i].Path, path+"/"); i++ {
				mark(u.files[i].Path)
			}
		}
	}
	// Adding or removing a hard link changes the stamp of its inode, and a new inode needs all its hard links
	// recreated.
	for _, files := range [][]tree.File{u.old, u.files} {
		for i := range files {
			if f := &files[i]; f.Kind == tree.Hardlink && dirty[f.Path] {
				mark(f.Target)
			}
		}
	}
	for i := range u.files {
		if f := &u.files[i]; f.Kind == tree.Hardlink && dirty[f.Target] {
			mark(f.Path)
		}
	}
	var p plan
	for path := range dirty {
		if i, ok := position(u.files, path); ok {
			p.put = append(p.put, i)
		} else {
			p.remove = append(p.remove, path)
		}
	}
	slices.Sort(p.put)
	slices.SortFunc(p.remove, tree.ComparePaths)
	return p
}

// space estimates how many bytes of disk space the plan, the file content and the new index need.
func (u *update) space(p plan) int64 {
	stored := u.base.Totals()
	need := int64(len(p.put))*4096 + int64(stored.Entries)*192 + int64(stored.Extents)*24
	for i := range u.files {
		need += int64(128 + len(u.files[i].Path) + 24*len(u.files[i].Extents))
	}
	former := map[string]string{}
	for from, to := range u.renamed {
		former[to] = from
	}
	for path, extents := range u.written {
		var had []tree.Range
		if f := find(u.old, cmp.Or(former[path], path)); f != nil {
			had = tree.Ranges(f.Extents)
		}
		for _, r := range tree.Subtract(tree.Ranges(extents), had) {
			need += r.Length
		}
	}
	return need
}

// apply performs the planned file changes in the directory dir and returns the stamps of u.files in dir. It
// removes files, calls the function content to write file data, and then creates or updates the entries. When
// apply returns, the changes are synced to disk. If syncAll is true, the unchanged files are synced too.
func (r *Replica) apply(dir *tree.Dir, u *update, p plan, syncAll bool, content func() error) ([]tree.Stamp, error) {
	for from, to := range u.renamed { // rename files before their old names are removed
		r.step()
		if err := dir.Rename(from, to); err != nil {
			return nil, err
		}
	}
	for _, path := range p.remove {
		r.step()
		if err := dir.Remove(path); err != nil {
			return nil, err
		}
	}
	if err := content(); err != nil {
		return nil, err
	}
	if err := r.put(dir, u, p.put); err != nil {
		return nil, err
	}
	syncAll = syncAll || len(p.put) > maxIndividualSyncs
	local := make([]tree.Stamp, len(u.files))
	for i, old, put := 0, 0, p.put; i < len(u.files); i++ {
		f := &u.files[i]
		if len(put) == 0 || put[0] != i {
			// A file that is neither created nor updated must also exist in the old tree, so this search
			// always finds it.
			for u.old[old].Path != f.Path {
				old++
			}
			local[i] = u.local[old]
			continue
		}
		var err error
		if put = put[1:]; f.Kind != tree.Hardlink {
			local[i], err = dir.Stamp(f.Path)
		}
		if err == nil && !syncAll {
			err = dir.Sync(f.Path)
		}
		if err != nil {
			return nil, err
		}
	}
	if syncAll {
		return local, dir.SyncAll()
	}
	return local, nil
}

// put creates or updates the files at the given positions, in the order that Dir.Put requires.
func (r *Replica) put(dir *tree.Dir, u *update, positions []int) error {
	var regular, others, directories []int
	for _, i := range positions {
		switch u.files[i].Kind {
		case tree.Regular:
			regular = append(regular, i)
		case tree.Directory:
			directories = append(directories, i)
		default:
			others = append(others, i)
		}
	}
	slices.Reverse(directories)
	each := func(dir *tree.Dir, positions []int) error {
		for _, i := range positions {
			r.step()
			if err := u.putFile(dir, &u.files[i]); err != nil {
				return err
			}
		}
		return nil
	}
	// Regular files already exist and do not depend on each other, so large numbers of them are processed in
	// parallel.
	var group errgroup.Group
	group.SetLimit(4)
	for ; len(regular) > maxIndividualSyncs; regular = regular[maxIndividualSyncs:] {
		part := regular[:maxIndividualSyncs]
		group.Go(func() error {
			own, err := tree.Open(r.path(dataName))
			if err != nil {
				return err
			}
			defer own.Close()
			return each(own, part)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return each(dir, slices.Concat(regular, others, directories))
}

// putFile creates or updates one file of the new tree. If skipping is allowed, extended attributes that
// cannot be stored only cause a warning.
func (u *update) putFile(dir *tree.Dir, f *tree.File) error {
	err := dir.Put(&f.Entry)
	if !u.maySkip || !errors.Is(err, tree.ErrXattrsNotStored) {
		return err
	}
	u.skipped.Add(f.Path, "is not copied completely: "+errors.Unwrap(err).Error())
	// Record a fake extended attribute with an empty name, which no real file has. Every later replication
	// round then sends the file's entry again, and a volume move cannot mistake the file for completely
	// copied.
	f.Xattrs = []tree.Xattr{{}}
	f.Stamp = tree.Stamp{}
	return nil
}

// Prepare checks in advance whether Commit would fail, as far as that can be known, and returns how many
// bytes of disk space Commit needs. It is used for replicas that must be committed together or not at all.
func (r *Replica) Prepare() (need int64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.received == nil {
		return 0, nil // an initial transfer is written directly to the tree
	}
	p := r.received.plan()
	return r.received.space(p), r.prepare(r.received, p)
}
