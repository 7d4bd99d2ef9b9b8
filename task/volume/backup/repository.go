// Package backup stores encrypted, deduplicated snapshots of one volume at a backup target. DESIGN.md
// describes the format, and explains why failures and concurrent writers cannot cause data loss.
package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// Store is the object storage that holds backup repositories. The methods are documented on target.Target.
type Store interface {
	Put(ctx context.Context, name string, data []byte) error
	Get(ctx context.Context, name string, offset, length int64) ([]byte, error)
	List(ctx context.Context, folder string) ([]target.Object, error)
	Delete(ctx context.Context, name string) error
}

// Callers can recognize these errors with errors.Is. If Open returns one of the first five errors, it has not
// written anything.
var (
	ErrPassphrase   = errors.New("wrong passphrase")
	ErrNotEmpty     = errors.New("the folder is not empty and is not a backup repository")
	ErrOtherCluster = errors.New("the backups belong to another cluster")
	ErrNoRepository = errors.New("no backups")
	ErrNewerFormat  = errors.New("the backups have a newer format")
	ErrNoSnapshot   = errors.New("no such backup")
	ErrDamaged      = errors.New("the backup is damaged")
	ErrBusy         = errors.New("the backups are in use")
	ErrNoFile       = errors.New("no file matches")
	ErrLastSnapshot = errors.New("no whole backup")
	// ErrPartlyReadable is returned together with ErrDamaged if the undamaged part of the backup can be read
	// with ReadOptions.Partial.
	ErrPartlyReadable = errors.New("the backup is partly readable")
	// ErrWrite is wrapped in every error that comes from Store.Put.
	ErrWrite = errors.New("the target refused a write")
)

// These are the names of the objects and folders in a backup repository.
const (
	configName     = "repository.json"
	packFolder     = "packs"
	indexFolder    = "index"
	snapshotFolder = "snapshots"
	avoidFolder    = "avoid"
	lockFolder     = "locks"
)

// Options specifies which backup repository to open, and which operations are allowed on it.
type Options struct {
	Volume     string // name of the volume, which is also the name of the repository's folder
	Passphrase secret.Value
	// OtherPassphrases are tried if Passphrase does not open the repository. A new repository is always
	// created with Passphrase.
	OtherPassphrases []secret.Value
	ClusterID        string
	Write            bool // allow Backup and Prune, and create the repository if its folder is empty
	TakeOver         bool // if Write is set: take ownership of a repository that belongs to another cluster
	MustExist        bool // if Write is set: do not create the repository if it does not exist
	// Requesters limits Prune to the snapshots that were made for these volumes; see RequesterLabel. The default is Volume.
	Requesters []string
	// History is the history of the cluster. If it is zero, Prune treats all snapshots as the cluster's own, as it does
	// with TakeOver. New snapshots record it together with Every, the interval of their schedule.
	History backuprules.History
	Every   time.Duration

	// RandomKey says that Passphrase cannot be guessed. A new repository then opens without a slow key derivation.
	RandomKey bool
	// WorkFactor replaces the default scrypt work factor of a new repository.
	WorkFactor int
	packSize   int // overridden with a small value in tests
}

// Repository holds the backups of one volume. A Repository is safe for concurrent use, caches none of the
// store's content between calls, and does not need to be closed.
type Repository struct {
	store           folder
	options         Options
	config          config
	keys            *keys
	passphraseIndex int  // index of the passphrase that opened the repository
	isOurs          bool // true if this cluster owns the repository; otherwise nothing is written, not even locks
	packSize        int
	heldInGroup     []Snapshot // see HoldingWith
	// catalog is set if the repository was opened through the catalog of the cluster's full backups.
	catalog *Repository
}

// Open opens a backup repository. Deriving a key from the passphrase needs 256 MiB of memory for about a second.
// If a volume has no repository of its own with that passphrase, a reader gets the one that it has among the cluster's full backups.
func Open(ctx context.Context, store Store, o Options) (*Repository, error) {
	r, err := openWithKeys(ctx, store, o)
	if !errors.Is(err, ErrNoRepository) && !errors.Is(err, ErrPassphrase) || o.Write || o.RandomKey {
		return r, err
	}
	r, clusterErr := openInCluster(ctx, store, o)
	if errors.Is(clusterErr, ErrNoRepository) {
		return nil, err
	}
	return r, clusterErr
}

func openWithKeys(ctx context.Context, store Store, o Options) (*Repository, error) {
	switch {
	case o.Volume == "" || o.Volume[0] == '.' || strings.Contains(o.Volume, "/"):
		return nil, fmt.Errorf("invalid volume name %q", o.Volume)
	case o.Passphrase.IsZero():
		return nil, errors.New("no passphrase: backups are always encrypted")
	case o.Write && o.ClusterID == "":
		return nil, errors.New("no cluster ID: backups record the cluster that writes them")
	}
	r := &Repository{store: folder{store, o.Volume}, options: o, packSize: cmp.Or(o.packSize, packSize)}
	var err error
	if r.config, err = r.readConfig(ctx); errors.Is(err, fs.ErrNotExist) {
		return r.create(ctx)
	} else if err != nil {
		return nil, err
	}
	if err := r.unlock(); err != nil {
		return nil, err
	}
	err = r.checkOwner(r.config)
	switch r.isOurs = err == nil; {
	case !errors.Is(err, ErrOtherCluster):
	case !o.Write:
		err = nil
	case o.TakeOver:
		err = r.claim(ctx)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// unlock decrypts the repository's keys with the first passphrase that works.
func (r *Repository) unlock() (err error) {
	o := r.options
	for i, passphrase := range slices.Concat([]secret.Value{o.Passphrase}, o.OtherPassphrases) {
		o.Passphrase = passphrase
		r.passphraseIndex = i
		r.keys, err = r.config.unlock(o)
		if !errors.Is(err, ErrPassphrase) {
			break
		}
	}
	return err
}

// PassphraseIndex returns which passphrase opened the repository: 0 for Options.Passphrase, and 1 or more
// for Options.OtherPassphrases.
func (r *Repository) PassphraseIndex() int { return r.passphraseIndex }

// ID returns an identifier that distinguishes repositories that have the same path on different nodes. The ID
// is not secret.
func (r *Repository) ID() string { return fmt.Sprintf("%08x", r.config.Checksum) }

func (r *Repository) create(ctx context.Context) (_ *Repository, err error) {
	mayCreate := r.options.Write && !r.options.MustExist
	// Do the slow key derivation first. This shortens the time between finding the folder empty and writing
	// to it, during which another node could create a repository with a different key.
	if mayCreate {
		if r.config, r.keys, err = newConfig(r.options); err != nil {
			return nil, err
		}
	}
	objects, err := r.store.List(ctx, ".")
	objects = slices.DeleteFunc(objects, func(o target.Object) bool { return strings.HasPrefix(o.Name, "."+configName) })
	switch {
	case err != nil:
	case slices.ContainsFunc(objects, func(o target.Object) bool { return o.Name == configName }):
		err = fmt.Errorf("%w: another node has just created %s; try again", ErrBusy, r.options.Volume)
	case len(objects) > 0:
		err = fmt.Errorf("%w: %s has %q, but no %s; use another target", ErrNotEmpty, r.options.Volume, objects[0].Name, configName)
	case !mayCreate:
		err = fmt.Errorf("%w of volume %s at this target: check the name and the target", ErrNoRepository, r.options.Volume)
	default:
		err = r.claim(ctx)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// mayWrite returns an error unless the repository is open for writing, has not been replaced, and is still
// owned by this cluster.
func (r *Repository) mayWrite(ctx context.Context) error {
	if !r.options.Write {
		return fmt.Errorf("the backups of %s are open only for reading", r.options.Volume)
	}
	now, err := r.readConfig(ctx)
	if err != nil {
		return err
	}
	if now.Checksum != r.config.Checksum {
		return fmt.Errorf("%s was replaced since it was opened: try again", r.store.path(configName))
	}
	return r.checkOwner(now)
}

// damaged returns an error that wraps ErrDamaged and names the damaged object.
func (r *Repository) damaged(name, problem string) error {
	return fmt.Errorf("%w: %s %s", ErrDamaged, r.store.path(name), problem)
}

// folder gives access to the objects of a Store that are under one path prefix.
type folder struct {
	store Store
	name  string
}

func (f folder) path(name string) string { return path.Join(f.name, name) }

func (f folder) Put(ctx context.Context, name string, data []byte) error {
	if err := f.store.Put(ctx, f.path(name), data); err != nil {
		return writeError{err}
	}
	return nil
}

func (f folder) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	return f.store.Get(ctx, f.path(name), offset, length)
}

// Recycle passes a result of Get back to a store that reuses its buffers; see target.Target.Recycle.
func (f folder) Recycle(data []byte) {
	if store, ok := f.store.(interface{ Recycle([]byte) }); ok {
		store.Recycle(data)
	}
}

func (f folder) List(ctx context.Context, name string) ([]target.Object, error) {
	objects, err := f.store.List(ctx, f.path(name))
	slices.SortFunc(objects, func(a, b target.Object) int { return strings.Compare(a.Name, b.Name) })
	return objects, err
}

func (f folder) Delete(ctx context.Context, name string) error {
	return f.store.Delete(ctx, f.path(name))
}

// deleteAll removes objects in order, and stops at the first failure.
func (f folder) deleteAll(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := f.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// deleteInAnyOrder removes objects with few requests if the store can do that; see target.Target.DeleteAll.
func (f folder) deleteInAnyOrder(ctx context.Context, names []string) error {
	store, ok := f.store.(interface {
		DeleteAll(context.Context, []string) error
	})
	if !ok {
		return f.deleteAll(ctx, names)
	}
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = f.path(name)
	}
	return store.DeleteAll(ctx, paths)
}
