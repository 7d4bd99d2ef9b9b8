// Package backups saves everything that a cluster has to one target, and restores the cluster or single stacks from there.
// It runs on the leader, and has the nodes read and write the data. See DESIGN.md.
package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster/api"
	"shoal/cluster/backup"
	"shoal/service/control"
)

// Archive holds the full backups at one target; see package internal/archive. Errors of a full target have the reason
// api.ReasonTargetFull.
type Archive interface {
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
	// Has reports whether the archive has a snapshot of a volume.
	Has(ctx context.Context, name, snapshot string) (bool, error)
	// ReadBack verifies the part of the archive whose turn has come between two times. A zero since selects everything.
	ReadBack(ctx context.Context, since, until time.Time, progress func(bytes uint64)) (bytes uint64, damage, err error)
	// Prune removes backups, and then all snapshots that the kept backups do not refer to.
	Prune(ctx context.Context, remove []string, kept []Backup) (freed uint64, err error)
	Close() error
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
	// Absent names the data that should be in the backup, but of which no backup has a snapshot.
	Absent []string `json:",omitempty"`
	// Missing is api.FullBackup.Missing.
	Missing []string `json:",omitempty"`
	// IsOvertaken is set if services were deployed during the backup, so that their data may not match their specs.
	IsOvertaken bool `json:",omitempty"`
	// StateBytes is the size of the state with the project files. Added counts what the nodes have uploaded.
	StateBytes uint64 `json:"-"`
	Added      uint64
}

// Data is the snapshot of a volume, a host path or written project files.
type Data struct {
	Name     string
	Snapshot string
	At       time.Time
	Size     api.DataSize
	// Group is the same for all snapshots from one pause.
	Group  string
	NodeID string
	// HostPath is set for a host path. File is the name of the snapshot's only file, if that path is no directory.
	HostPath string `json:",omitempty"`
	File     string `json:",omitempty"`
	// IsEarlier is true for a snapshot of an earlier backup, which takes the place of one that has failed.
	IsEarlier bool `json:",omitempty"`
	MayShrink bool `json:",omitempty"`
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

func (b Backup) isConsistent() bool { return b.isComplete() && !b.IsOvertaken }

// canReplace reports whether a backup is at least as good as an older one.
func (b Backup) canReplace(older Backup) bool {
	return b.isConsistent() || !older.isComplete() || b.isComplete() && older.IsOvertaken
}

func (b Backup) data(name string) (Data, bool) {
	if i := slices.IndexFunc(b.Data, func(d Data) bool { return d.Name == name }); i >= 0 {
		return b.Data[i], true
	}
	return Data{}, false
}

func (b Backup) summary() api.FullBackup {
	s := api.FullBackup{ID: b.ID, At: b.At(), Stacks: b.Stacks, Volumes: len(b.Data), Images: len(b.Images), Added: b.Added, Missing: b.Missing}
	s.Bytes = b.StateBytes + dataBytes(b.Data) + imageBytes(b.Images)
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

// List returns the backups at a target, oldest first.
func List(ctx context.Context, open Opener, access api.FullBackupAccess) ([]api.FullBackup, error) {
	archive, err := openForRequest(ctx, open, OpenOptions{FullBackupAccess: access})
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	all, damaged, err := archive.List(ctx)
	list := []api.FullBackup{}
	for _, b := range all {
		list = append(list, b.summary())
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

const timeFormat = time.DateTime + " MST"

// choose returns the backup that a request asks for. warnings name newer backups that cannot be read.
func choose(ctx context.Context, archive Archive, r api.RestoreRequest) (_ Backup, warnings []string, _ error) {
	all, damaged, err := archive.List(ctx)
	if err != nil {
		return Backup{}, nil, err
	}
	for _, id := range damaged {
		if id == r.Backup {
			return Backup{}, nil, fmt.Errorf("backup %s is damaged: choose another one with --at", id)
		}
		warnings = append(warnings, fmt.Sprintf("backup %s is damaged, and may be newer than the restored one", id))
	}
	for _, b := range slices.Backward(all) {
		// A time that a user has copied from the list has no fractions of a second.
		if b.ID == r.Backup || r.Backup == "" && (r.At.IsZero() || !b.At().Truncate(time.Second).After(r.At)) {
			return b, warnings, nil
		}
	}
	switch {
	case len(all) == 0:
		err = errors.New(r.Target.URL + " has no backup that is finished and readable")
	case r.Backup != "":
		err = fmt.Errorf(`%s has no backup %q: see "shoal backup ls %[1]s"`, r.Target.URL, r.Backup)
	default:
		err = fmt.Errorf("--at %s: the oldest backup is of %s", r.At.UTC().Format(timeFormat), all[0].At().UTC().Format(timeFormat))
	}
	return Backup{}, nil, err
}
