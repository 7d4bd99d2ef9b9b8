package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Latest can be used in place of a snapshot ID to select the most recent snapshot of the cluster's history.
const Latest = "latest"

// Snapshot describes a volume at one point in time.
type Snapshot struct {
	// ID consists of a sequence number and a random part. The sequence number makes the order of snapshots
	// independent of any clock.
	ID     string
	Time   time.Time
	Node   string            `json:",omitempty"`
	Labels map[string]string `json:",omitempty"`
	Files  int               // number of entries of all kinds, excluding the root directory
	Bytes  int64             // size of the file data, excluding holes in sparse files
	Added  int64             // size in bytes of the packs that this backup uploaded
	// Damaged is true if the snapshot's record cannot be read. In that case, only ID is set.
	Damaged bool `json:",omitempty"`
}

// record is the content of the stored object that describes a snapshot.
type record struct {
	Snapshot
	Manifest []byte // the IDs of the manifest's chunks
	// Blocks has the IDs of the chunks with the hashes of small blocks. Only bases and restore points have them.
	Blocks []byte `json:",omitempty"`
}

const idRandomSize = 4

// sequence returns the sequence number in a snapshot ID, or 0 if the string is not a valid snapshot ID.
func sequence(id string) uint64 {
	if _, random, _ := strings.Cut(id, "-"); isName(random, idRandomSize) {
		return backuprules.Sequence(id)
	}
	return 0
}

func snapshotPath(id string) string {
	if isBaseID(id) {
		return path.Join(baseFolder, id)
	}
	return path.Join(snapshotFolder, id)
}

// snapshotNames lists the objects in the repository's snapshots folder.
type snapshotNames struct {
	ids       []string // snapshot IDs, oldest first
	confirmed []string // IDs of the snapshots that Confirm has marked as confirmed
	holds     []hold
	litter    []string // temporary objects left by interrupted writes
}

// nextID returns the ID for a new snapshot.
func (n snapshotNames) nextID() string {
	var last uint64
	if len(n.ids) > 0 {
		last = sequence(n.ids[len(n.ids)-1])
	}
	return fmt.Sprint(last+1, "-", randomName(idRandomSize))
}

func (r *Repository) listSnapshotFolder(ctx context.Context) (names snapshotNames, _ error) {
	objects, err := r.store.List(ctx, snapshotFolder)
	for _, o := range objects {
		id, isMark := strings.CutSuffix(o.Name, confirmedSuffix)
		h, isHold := parseHold(o.Name)
		switch {
		case isHold:
			names.holds = append(names.holds, h)
		case isTemporary(o):
			names.litter = append(names.litter, snapshotPath(o.Name))
		case sequence(id) == 0:
		case isMark:
			names.confirmed = append(names.confirmed, id)
		default:
			names.ids = append(names.ids, id)
		}
	}
	slices.SortStableFunc(names.ids, func(a, b string) int { return cmp.Compare(sequence(a), sequence(b)) })
	return names, err
}

func (r *Repository) unknownSnapshot(id string) error {
	return fmt.Errorf("%w: %s has none with ID %q; list its backups", ErrNoSnapshot, r.options.Volume, id)
}

// readRecord reads the record of the snapshot with the given ID. The ID may be the constant Latest.
func (r *Repository) readRecord(ctx context.Context, id string) (s record, _ error) {
	if id == Latest {
		latest, err := r.latestID(ctx)
		if err != nil {
			return s, err
		}
		id = latest
	}
	unknown := r.unknownSnapshot(id)
	if sequence(id) == 0 && !isBaseID(id) {
		return s, unknown
	}
	sealed, err := r.store.Get(ctx, snapshotPath(id), 0, maxObject)
	if errors.Is(err, fs.ErrNotExist) {
		return s, unknown
	} else if err != nil && !isLost(err) {
		return s, err
	}
	plain, err := r.keys.open(snapshotPath(id), sealed)
	if err != nil || json.Unmarshal(plain, &s) != nil {
		return s, r.damaged(snapshotPath(id), "has wrong data: use another backup")
	}
	return s, nil
}

// commit writes the record of a snapshot after all of its chunks have been stored.
func (r *Repository) commit(ctx context.Context, l *lock, s record) error {
	labels, err := r.withWriter(s.Labels)
	if err != nil {
		return err
	}
	s.Labels = labels
	plain, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := cmp.Or(r.mayWrite(ctx), l.check(ctx)); err != nil {
		return err
	}
	name := snapshotPath(s.ID)
	if err := r.store.Put(ctx, name, r.keys.seal(name, plain)); err != nil {
		return err
	}
	// Prune lists the snapshots after it breaks locks. So if this backup's lock still exists, every Prune run
	// sees the new snapshot. If the lock is gone, the snapshot record is still kept, because a Prune run that
	// found the snapshot intact may already have removed the older snapshots.
	if err := l.check(ctx); err != nil {
		return fmt.Errorf("backup %s may be incomplete: %w", s.ID, err)
	}
	return nil
}

// Listing is the list of snapshots in a backup repository.
type Listing struct {
	Snapshots []Snapshot // snapshot IDs, oldest first
	// Held lists the snapshots that Prune keeps in addition, because the volume shrank after them.
	Held  []Snapshot
	holds []hold
	// Ambiguity is set if several clusters were saving snapshots at the end, and none of them is the reader.
	Ambiguity error
	histories histories
	chosen    backuprules.History
	// fullIDs has the full backup of each snapshot, if the repository was opened through the catalog.
	fullIDs map[string]string
}

// List returns the snapshots of the repository.
func (r *Repository) List(ctx context.Context) (Listing, error) {
	names, err := r.listSnapshotFolder(ctx)
	if err != nil {
		return Listing{}, err
	}
	list, err := r.readListing(ctx, names)
	if err == nil && r.catalog != nil {
		list.fullIDs = r.catalog.fullBackupIDs(ctx, r.options.Volume)
	}
	return list, err
}

func (r *Repository) readListing(ctx context.Context, names snapshotNames) (Listing, error) {
	all := make([]Snapshot, len(names.ids))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentReads)
	for i, id := range names.ids {
		group.Go(func() error {
			s, err := r.readRecord(ctx, id)
			switch {
			case err == nil:
				all[i] = s.Snapshot
			case errors.Is(err, ErrDamaged):
				all[i] = Snapshot{ID: id, Damaged: true}
			case !errors.Is(err, ErrNoSnapshot): // ErrNoSnapshot means that the snapshot was removed after it was listed.
				return err
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return Listing{}, err
	}
	all = slices.DeleteFunc(all, func(s Snapshot) bool { return s.ID == "" })
	owner, err := r.owner(r.config)
	list := Listing{Snapshots: all, histories: histories{own: r.options.History, owner: owner}}
	list.chosen, list.Ambiguity = list.histories.choose(all)
	list.holds, list.Held = findHolds(list.histories.owned(all), names, time.Now())
	return list, err
}

// Snapshots returns the snapshots, oldest first.
func (r *Repository) Snapshots(ctx context.Context) ([]Snapshot, error) {
	list, err := r.List(ctx)
	return list.Snapshots, err
}

// Find returns the snapshot with an ID, which may be Latest. It returns the zero value if there is none.
func (l Listing) Find(id string) Snapshot {
	for _, s := range slices.Backward(l.Snapshots) {
		if s.ID == id || id == Latest && l.isChosen(s) {
			return s
		}
	}
	return Snapshot{}
}

// Describe converts a snapshot to its API representation.
func (l Listing) Describe(s Snapshot) api.VolumeSnapshot {
	out := api.VolumeSnapshot{ID: s.ID, At: s.Time, Bytes: uint64(s.Bytes), Files: uint64(s.Files), Added: uint64(s.Added)}
	out.Shrunk = l.describeShrink(s)
	out.HostPath = s.Labels[HostPathLabel]
	out.File = s.Labels[FileLabel]
	out.Moment = s.Labels[MomentLabel]
	out.With = slices.Collect(strings.FieldsSeq(s.Labels[WithLabel]))
	out.Without = slices.Collect(strings.FieldsSeq(s.Labels[WithoutLabel]))
	_ = json.Unmarshal([]byte(s.Labels[HostnamesLabel]), &out.Hostnames) // A snapshot may not have the label.
	return out
}

// DescribeAll converts all snapshots to their API representation.
func (l Listing) DescribeAll() (all []api.VolumeSnapshot) {
	for _, s := range l.Snapshots {
		described := l.Describe(s)
		described.ID = l.shownID(s.ID)
		if !s.Damaged {
			described.History = l.histories.describe(s).History.Name()
		}
		described.OtherHistory = l.needsChoice() || !l.isChosen(s)
		all = append(all, described)
	}
	return all
}

// Files returns the entries of a snapshot that o.Paths selects, without reading their data.
func (r *Repository) Files(ctx context.Context, id string, o ReadOptions) (Snapshot, []tree.File, Damage, error) {
	c, err := r.openSnapshot(ctx, id, o)
	return c.Snapshot, c.files, Damage{Unlisted: c.unlisted}, err
}
