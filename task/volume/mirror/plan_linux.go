package mirror

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"shoal/task/volume/tree"
)

// fewFiles is how many files are synced one by one. For more, syncing the file system is
// faster, although that also waits for the data of others.
const fewFiles = 256

// plan is what remains to do besides writing content. It says what the result is, and not
// how the source got there, so it can be repeated from any point.
type plan struct {
	remove []string
	put    []int // positions in the new tree, ascending
}

func (u *update) plan() plan {
	dirty := map[string]bool{}
	mark := func(path string) { // a change in a directory changes the directory's time
		for ; !dirty[path]; path = tree.Parent(path) {
			dirty[path] = true
		}
	}
	for _, path := range u.changed {
		mark(path)
	}
	for path := range u.written {
		mark(path)
		// A first copy has really replaced a directory that was a file for a while.
		if i, ok := position(u.files, path); ok {
			for i++; i < len(u.files) && strings.HasPrefix(u.files[i].Path, path+"/"); i++ {
				mark(u.files[i].Path)
			}
		}
	}
	// A name that comes or goes changes its inode's stamp, and a new inode needs all its names.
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

// space estimates how many bytes the plan, the content and the new index take on disk.
func (u *update) space(p plan) int64 {
	need := int64(len(p.put)) * 4096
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

// apply carries out a plan in dir, with content in between, and returns the new index.
// The tree is then on disk. With syncAll, that includes files which the plan does not name.
// local has the stamps that u.old had in dir.
func (r *Replica) apply(dir *tree.Dir, u *update, p plan, local []tree.Stamp, syncAll bool, content func() error) (index, error) {
	for from, to := range u.renamed { // before their old names are removed
		r.step()
		if err := dir.Rename(from, to); err != nil {
			return index{}, err
		}
	}
	for _, path := range p.remove {
		r.step()
		if err := dir.Remove(path); err != nil {
			return index{}, err
		}
	}
	if err := content(); err != nil {
		return index{}, err
	}
	if err := r.put(dir, u, p.put); err != nil {
		return index{}, err
	}
	syncAll = syncAll || len(p.put) > fewFiles
	x := index{files: u.files, warnings: u.skipped.List(), local: make([]tree.Stamp, len(u.files))}
	for i, old, put := 0, 0, p.put; i < len(u.files); i++ {
		f := &u.files[i]
		if len(put) == 0 || put[0] != i {
			for u.old[old].Path != f.Path { // what is not put was there before
				old++
			}
			x.local[i] = local[old]
			continue
		}
		var err error
		if put = put[1:]; f.Kind != tree.Hardlink {
			x.local[i], err = dir.Stamp(f.Path)
		}
		if err == nil && !syncAll {
			err = dir.Sync(f.Path)
		}
		if err != nil {
			return index{}, err
		}
	}
	if syncAll {
		return x, dir.SyncAll()
	}
	return x, nil
}

// put puts the files at the given positions, in the order that Dir.Put asks for.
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
	// Regular files exist already and do not depend on each other, so many are shared out.
	var group errgroup.Group
	group.SetLimit(4)
	for ; len(regular) > fewFiles; regular = regular[fewFiles:] {
		part := regular[:fewFiles]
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

// putFile puts one file of the new tree, and goes on without some extended attributes if it may.
func (u *update) putFile(dir *tree.Dir, f *tree.File) error {
	err := dir.Put(&f.Entry)
	if !u.maySkip || !errors.Is(err, tree.ErrXattrsNotStored) {
		return err
	}
	u.skipped.Add(f.Path, "is not copied completely: "+errors.Unwrap(err).Error())
	// No file has an attribute without a name. So every later round sends the entry again, and
	// a move cannot take it for complete.
	f.Xattrs = []tree.Xattr{{}}
	f.Stamp = tree.Stamp{}
	return nil
}
