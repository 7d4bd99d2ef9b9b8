// Package backups saves everything that a cluster has to one target, and restores the cluster or single stacks from there.
// It runs on the leader, and has the nodes read and write the data. See DESIGN.md.
package backups

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
)

// Archive holds the full backups at one target; see package internal/archive. Errors of a full target have the reason
// api.ReasonTargetFull.
type Archive interface {
	MomentArchive
	// ID distinguishes the archive from others, also at the same path of another node.
	ID() string
	// Plan returns what a node needs to read and write snapshots. It does not give access to the cluster's state.
	Plan() *api.BackupPlan
	// List returns the backups, oldest first. damaged has the IDs of those whose description cannot be read.
	List(ctx context.Context) (all []Backup, damaged []string, err error)
	// Save stores the cluster's state, which turns the snapshots in b into a backup. It returns b with its ID.
	Save(ctx context.Context, b Backup, state io.WriterTo) (Backup, error)
	// ReadState writes the state of a backup to w.
	ReadState(ctx context.Context, id string, w io.Writer) error
	// Images returns the undamaged snapshots of images, by image ID.
	Images(ctx context.Context) (map[string]api.VolumeSnapshot, error)
	// VerifyImage reads the snapshot of an image, at no more than limit bytes per second unless that is 0.
	VerifyImage(ctx context.Context, snapshot string, limit uint64) error
	// Has reports whether the archive has a snapshot of a volume.
	Has(ctx context.Context, name, snapshot string) (bool, error)
	// ReadBack verifies a part of the archive.
	ReadBack(ctx context.Context, r ReadBackRequest, progress func(bytes uint64)) (ReadBackResult, error)
	// Prune removes backups, and then all snapshots that the kept backups do not refer to.
	Prune(ctx context.Context, remove []string, kept []Backup) (freed uint64, err error)
	Close() error
}

// ReadBackRequest selects the part of an archive whose turn has come between two times. A zero Since selects everything.
type ReadBackRequest struct {
	Since, Until time.Time
	// MaxBytes reduces a larger part to a random sample.
	MaxBytes int64
	// Rate is the maximum transfer rate in bytes per second, or 0.
	Rate uint64
}

// ReadBackResult says what was read back.
type ReadBackResult struct {
	Bytes uint64
	// IsPartial is true if MaxBytes has left something out.
	IsPartial bool
	Damage    error
}

// OpenOptions say how an Archive is opened.
type OpenOptions struct {
	api.FullBackupAccess
	// ClusterID is set to write to the archive. Create also allows a new archive, and TakeOver one of another cluster.
	ClusterID        string
	Create, TakeOver bool
}

// Opener opens an archive. The caller must close it.
type Opener func(context.Context, OpenOptions) (Archive, error)

// Backup says which snapshots form one full backup. It is stored at the target, so its fields must not change.
type Backup struct {
	ID     string `json:"-"`
	Header backup.Header
	Stacks []string `json:",omitempty"`
	Data   []Data   `json:",omitempty"`
	Images []Image  `json:",omitempty"`
	// RestoredAt is api.Cluster.RestoredAt. Together with the cluster's ID, it identifies the backup's history.
	RestoredAt []time.Time `json:",omitempty"`
	// Every is the interval of the target's schedule, or 0.
	Every time.Duration `json:",omitempty"`
	// Absent names the data that should be in the backup, but of which no backup has a snapshot.
	Absent []string `json:",omitempty"`
	// Missing is api.FullBackup.Missing.
	Missing []string `json:",omitempty"`
	// IsOvertaken is set if services were deployed during the backup, so that their data may not match their specs.
	IsOvertaken bool `json:",omitempty"`
	// Deploying names the stacks that were being deployed at the time of a moment.
	Deploying []string `json:",omitempty"`
	// StateBytes is the size of the state with the project files. Added counts what the nodes have uploaded.
	StateBytes uint64 `json:"-"`
	Added      uint64

	// moment is set if the backup is a moment of a continuous backup.
	moment *moments.Moment
}

// Data is the snapshot of a volume, a host path or written project files.
type Data struct {
	Name     string
	Snapshot string
	At       time.Time
	Size     api.DataSize
	// Group is the same for the snapshots of one group that were read in one pause.
	Group  string
	NodeID string
	// HostPath is set for a host path. File is the name of the snapshot's only file, if that path is no directory.
	HostPath string `json:",omitempty"`
	File     string `json:",omitempty"`
	// IsEarlier is true for a snapshot of an earlier backup, which takes the place of one that has failed.
	IsEarlier bool `json:",omitempty"`
	MayShrink bool `json:",omitempty"`
	// Origin and Emptied are as in shrink.Sample. StartedOverAt is the time of the first backup after one of them changed.
	Origin        string    `json:",omitempty"`
	Emptied       string    `json:",omitempty"`
	StartedOverAt time.Time `json:",omitzero"`
}

// Image is the snapshot of an image.
type Image struct {
	ID       string
	Snapshot string
	Bytes    uint64
}

// At returns the time of the backup's state.
func (b Backup) At() time.Time { return b.Header.Saved }

func (b Backup) isComplete() bool { return len(b.Missing) == 0 }

func (b Backup) quality() backuprules.Quality {
	switch {
	case !b.isComplete():
		return backuprules.Incomplete
	case b.IsOvertaken:
		return backuprules.Overtaken
	}
	return backuprules.Consistent
}

// canReplace reports whether a backup is at least as good as an older one.
func (b Backup) canReplace(older Backup) bool { return b.quality() <= older.quality() }

func (b Backup) data(name string) (Data, bool) {
	if i := slices.IndexFunc(b.Data, func(d Data) bool { return d.Name == name }); i >= 0 {
		return b.Data[i], true
	}
	return Data{}, false
}

// timeOf returns the time up to which data has the writes, rounded as in the list of a restore's volumes.
func (b Backup) timeOf(d Data) string { return health.TimeToCopy(b.ID, d.At).Format(timeFormat) }

// summary describes a backup to the clients of the cluster with the history own.
func (b Backup) summary(own backuprules.History) api.FullBackup {
	s := api.FullBackup{ID: b.ID, At: b.At(), Stacks: b.Stacks, Volumes: len(b.Data), Images: len(b.Images), Added: b.Added, Missing: b.Missing}
	s.Bytes = b.StateBytes + dataBytes(b.Data) + imageBytes(b.Images)
	s.History = b.history().Name()
	s.RestoredAt = b.history().Began()
	s.Manager = b.Header.Manager.Hostname
	s.Own = own.Equal(b.history())
	if b.moment != nil {
		s.Timeline = &b.moment.Timeline
	}
	return s
}

func dataBytes(all []Data) (bytes uint64) {
	for _, d := range all {
		bytes += uint64(d.Size.Bytes)
	}
	return bytes
}

func imageBytes(all []Image) (bytes uint64) {
	for _, image := range all {
		bytes += image.Bytes
	}
	return bytes
}

// List returns the backups at a target and the newest moment of each history, oldest first.
// v is the cluster's state, or nil if this node does not have it.
func List(ctx context.Context, open Opener, access api.FullBackupAccess, v *store.View) ([]api.FullBackup, error) {
	archive, err := openForRequest(ctx, open, OpenOptions{FullBackupAccess: access})
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	all, damaged, err := archive.List(ctx)
	if err != nil {
		return nil, refusal(err)
	}
	index, err := moments.Open(ctx, archive)
	if err != nil {
		return nil, refusal(err)
	}
	newest, err := newestMoments(index)
	all, damaged = sortedIn(all, newest), append(damaged, index.Unreadable...)
	list := []api.FullBackup{}
	own := ownHistory(v)
	for _, b := range all {
		list = append(list, b.summary(own))
	}
	for _, id := range damaged {
		list = append(list, api.FullBackup{ID: id, Missing: []string{"the description of the backup is damaged"}})
	}
	return list, refusal(err)
}

// maxCredential limits each text in a request, because requests are kept in the cluster's state.
const maxCredential = 64 << 10

// openForRequest checks the credentials in a request, and opens their archive.
func openForRequest(ctx context.Context, open Opener, o OpenOptions) (Archive, error) {
	t := o.Target
	texts := []string{
		o.Passphrase.Reveal(), t.URL, t.SSHKey.Reveal(), t.SSHHostKey, t.S3Endpoint, t.S3Region, t.S3AccessKey,
		t.S3SecretKey.Reveal(), t.S3Token.Reveal(), t.Certificates,
	}
	switch {
	case t.URL == "":
		return nil, control.Invalid("the TARGET is empty: name a directory, ssh://USER@HOST/PATH or s3://BUCKET/PREFIX")
	case o.Passphrase.IsZero():
		return nil, control.Invalid("no passphrase")
	case api.HasPassword(t.URL):
		return nil, control.Invalid("the target's URL contains a password, which would appear in lists and logs: " +
			"use a key for SSH, or an access key for S3")
	case slices.ContainsFunc(texts, func(s string) bool { return len(s) > maxCredential }):
		return nil, control.Invalid("a passphrase, key or certificate file has more than %d KiB: is it the right file?", maxCredential>>10)
	}
	archive, err := open(ctx, o)
	return archive, refusal(err)
}

// refusal turns an error of a target into a response that clients do not retry. It returns nil for nil.
func refusal(err error) error {
	if err == nil {
		return nil
	}
	return api.WithSentReason(errdefs.ErrFailedPrecondition.WithMessage(err.Error()), api.ErrorReason(err))
}

func refuse(format string, args ...any) error { return refusal(fmt.Errorf(format, args...)) }
