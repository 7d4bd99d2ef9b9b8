package backup

import (
	"context"
	"encoding/binary"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

const (
	indexSize          = 4 << 20 // size in bytes of one index object
	maxConcurrentReads = 4       // maximum number of concurrent read requests
)

// index records which chunks the packs of a backup repository contain. The packs that the backup target lists
// are the source of truth. Index objects are only a cache that avoids reading the chunk table of every pack.
type index struct {
	packs     []*pack // sorted by name
	chunks    map[chunkID]location
	files     []indexFile
	leftovers []string // leftover objects that Prune removes: remains of interrupted writes, and markers whose pack no longer exists
}

// indexFile is a stored object that contains the chunk tables of several packs.
type indexFile struct {
	target.Object
	packs    []*pack
	outdated bool // true if the index object also lists packs that no longer exist
	damaged  bool
}

func (f indexFile) path() string { return path.Join(indexFolder, f.Name) }

// usable reports whether a new snapshot may refer to an already stored chunk instead of uploading the chunk again.
func (x *index) usable(id chunkID) bool {
	at, ok := x.chunks[id]
	return ok && !at.pack.avoid
}

// list returns the objects in a folder that have randomly generated names. It also records the folder's
// leftover temporary objects, so that Prune can remove them.
func (x *index) list(ctx context.Context, store Store, folder string) ([]target.Object, error) {
	objects, err := store.List(ctx, folder)
	return slices.DeleteFunc(objects, func(o target.Object) bool {
		if isTemporary(o) {
			x.leftovers = append(x.leftovers, path.Join(folder, o.Name))
		}
		return !isName(o.Name, nameSize)
	}), err
}

func isTemporary(o target.Object) bool {
	return strings.HasPrefix(o.Name, ".") && !strings.Contains(o.Name, "/")
}

func (r *Repository) loadIndex(ctx context.Context) (*index, error) {
	x := &index{}
	// List the markers of packs to avoid before listing the packs. Prune removes a pack before it removes the
	// pack's marker, so in this order a removed pack never appears usable.
	marks, err := x.list(ctx, r.store, avoidFolder)
	if err != nil {
		return nil, err
	}
	objects, err := x.list(ctx, r.store, packFolder)
	if err != nil {
		return nil, err
	}
	byName := make(map[string]*pack, len(objects))
	for _, o := range objects {
		byName[o.Name] = &pack{name: o.Name, size: o.Size}
		x.packs = append(x.packs, byName[o.Name])
	}
	for _, mark := range marks {
		if p := byName[mark.Name]; p != nil {
			p.avoid = true
		} else {
			x.leftovers = append(x.leftovers, path.Join(avoidFolder, mark.Name))
		}
	}
	if objects, err = x.list(ctx, r.store, indexFolder); err != nil {
		return nil, err
	}
	for _, o := range objects {
		f, err := r.readIndexFile(ctx, o, byName)
		if err != nil {
			return nil, err
		}
		x.files = append(x.files, f)
	}
	// The packs of an interrupted backup are not in any index object. Reading their chunk tables avoids
	// uploading their data again.
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentReads)
	for _, p := range x.packs {
		if p.table == nil {
			group.Go(func() error { return r.readTable(ctx, p) })
		}
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	x.locate()
	return x, nil
}

// locate chooses the pack from which each chunk is read: the first pack that contains the chunk, preferring
// packs that are not marked to be avoided.
func (x *index) locate() {
	rows := 0
	for _, p := range x.packs {
		rows += len(p.table) / rowSize
	}
	x.chunks = make(map[chunkID]location, rows)
	for _, p := range x.packs {
		for id, at := range p.chunks {
			if other, ok := x.chunks[id]; !ok || other.pack.avoid && !p.avoid {
				x.chunks[id] = at
			}
		}
	}
}

// readIndexFile reads an index object and assigns the chunk tables in it to the matching packs.
func (r *Repository) readIndexFile(ctx context.Context, o target.Object, packs map[string]*pack) (indexFile, error) {
	f := indexFile{Object: o}
	sealed, err := r.store.Get(ctx, f.path(), 0, maxObject)
	if err != nil && !isLost(err) {
		return f, err
	}
	plain, err := r.keys.open(f.path(), sealed)
	d := tree.Decoder{Rest: plain, Err: err}
	for len(d.Rest) > 0 {
		p, size, table := packs[d.String("a pack's name", 2*nameSize)], d.Size("a pack's size"), d.String("a table's length", maxObject)
		if p == nil || d.Err != nil {
			f.outdated = true
			continue
		}
		p.avoid = p.avoid || p.size != size
		p.size, p.table = size, []byte(table)
		f.packs = append(f.packs, p)
	}
	f.damaged = d.Err != nil
	return f, nil
}

// writeIndex writes new index objects with the chunk tables of the packs that none of the given index files covers.
func (r *Repository) writeIndex(ctx context.Context, packs []*pack, files []indexFile) error {
	indexed := map[*pack]bool{}
	for _, f := range files {
		for _, p := range f.packs {
			indexed[p] = true
		}
	}
	var plain []byte
	for i, p := range packs {
		if p.table != nil && !indexed[p] {
			plain = binary.AppendUvarint(tree.AppendString(plain, p.name), uint64(p.size))
			plain = tree.AppendString(plain, string(p.table))
		}
		if len(plain) >= indexSize || len(plain) > 0 && i == len(packs)-1 {
			name := path.Join(indexFolder, randomName(nameSize))
			if err := r.store.Put(ctx, name, r.keys.seal(name, plain)); err != nil {
				return err
			}
			plain = plain[:0]
		}
	}
	return nil
}

// warnings describes damaged index objects and packs, which a restore does not necessarily need.
func (r *Repository) warnings(x *index) (all []string) {
	for _, f := range x.files {
		if f.damaged {
			all = append(all, r.store.path(f.path())+" is damaged, but not needed")
		}
	}
	for _, p := range x.packs {
		if p.table == nil {
			all = append(all, r.store.path(p.path())+" is damaged: its table cannot be read")
		}
	}
	return all
}
