package api

import (
	"path"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// BackupPlan describes where and how a volume is backed up. It contains secrets, which the API never returns.
type BackupPlan struct {
	Target     BackupTarget
	Passphrase secret.Value
	// Spellings is set if the passphrase was entered with leading or trailing white space. Its first entry is
	// the passphrase to use for a new repository, followed by the variants that an existing repository
	// may have.
	Spellings []secret.Value `json:",omitempty"`
	Every     time.Duration  `json:",omitempty"` // Every is the backup interval. 0 means that backups run only on request.
	Keep      int            `json:",omitempty"` // Keep is the number of backups to retain. 0 retains all backups.
	Verify    bool           `json:",omitempty"`
	Limit     uint64         `json:",omitempty"` // Limit is the maximum transfer rate in bytes per second. 0 means no limit.
	Scope     BackupScope    `json:",omitempty"`
	// Exclude names the members of the volume's group that are not backed up with the volume.
	Exclude []string `json:",omitempty"`
	// RandomKey says that Passphrase cannot be guessed, so that a new repository needs no slow key derivation.
	RandomKey bool `json:",omitempty"`
	// Folder is the folder of the target that has the repositories. It must exist already.
	Folder string `json:",omitempty"`
}

// IsDirectory reports whether the backup target is a directory path, which may refer to a different local
// directory on each node.
func (p *BackupPlan) IsDirectory() bool { return strings.HasPrefix(p.Target.URL, "/") }

// SameTarget reports whether two plans store their backups in the same place.
func (p *BackupPlan) SameTarget(other *BackupPlan) bool {
	return SameBackupURL(p.Target.URL, other.Target.URL) && path.Clean(p.Target.S3Endpoint) == path.Clean(other.Target.S3Endpoint)
}

// SameBackupURL reports whether two backup target URLs are equal apart from redundant slashes and dots.
func SameBackupURL(a, b string) bool { return path.Clean(a) == path.Clean(b) }

// VolumeBackup is the record of a volume's backups at one target.
type VolumeBackup struct {
	Plan BackupPlan
	// At is when the data of the last complete backup was read from the volume. VerifiedAt is when a backup
	// was last verified by reading it back.
	At         time.Time `json:",omitzero"`
	VerifiedAt time.Time `json:",omitzero"`
	// DueFrom is when the last complete scheduled backup started.
	DueFrom time.Time `json:",omitzero"`
	// EarlierAt is set if the volume's data was replaced by other data, so that the backups made up to this
	// time contain data that the volume no longer has. From then on, scheduled backups no longer remove old
	// backups.
	EarlierAt time.Time `json:",omitzero"`
	// FailedAt and Problem are set if the last scheduled backup failed.
	FailedAt time.Time `json:",omitzero"`
	Problem  string    `json:",omitempty"`
	// Warning describes what the last complete backup skipped, or any other problem that occurred during that backup.
	Warning string `json:",omitempty"`
	// Incomplete is true if the last backup skipped some files.
	Incomplete bool `json:",omitempty"`
	// PruneProblem is the error from the last attempt to remove old backups.
	PruneProblem string `json:",omitempty"`
	// Shrunk is set while a backup is much smaller than earlier backups. The backup repository makes that
	// determination, and this field only reports it.
	Shrunk string `json:",omitempty"`
	// Locations lists the nodes that have written backups to a directory target, with the most recent node last.
	Locations []BackupLocation `json:",omitempty"`
}

// BackupLocation is a node that has backups in a directory.
type BackupLocation struct {
	NodeID string
	At     time.Time `json:",omitzero"` // At is the time of the node's last backup.
	// Repository identifies the backup repository, and is the same for all nodes that share the directory.
	// It is empty if it is unknown.
	Repository string        `json:",omitempty"`
	Storage    BackupStorage `json:",omitempty"`
}

// BackupStorage is the kind of file system that holds a backup target directory.
type BackupStorage string

// These are the kinds of backup storage that need special handling. All other kinds are represented by "".
const (
	StorageOfData BackupStorage = "data" // The backup directory is on the same file system as the volume.
	// The backup directory is on a network file system such as NFS, which other nodes may also have mounted.
	StorageNetwork BackupStorage = "network"
)

// Backups returns copies of the volume's backup records for all targets, with the default target first.
func (v *Volume) Backups() []VolumeBackup {
	if v.Backup == nil {
		return nil
	}
	return append([]VolumeBackup{*v.Backup}, v.OtherBackups...)
}

// BackupTo returns the volume's backup record for the plan's target, or nil if there is no such record.
func (v *Volume) BackupTo(plan *BackupPlan) *VolumeBackup {
	for _, b := range v.Backups() {
		if b.Plan.SameTarget(plan) {
			return &b
		}
	}
	return nil
}

// BackupStatus is the status of a volume's backups at one target, as returned to API clients.
type BackupStatus struct {
	Target     string
	Every      time.Duration `json:",omitempty"`
	Keep       int           `json:",omitempty"`
	Verify     bool          `json:",omitempty"`
	At         time.Time     `json:",omitzero"`
	VerifiedAt time.Time     `json:",omitzero"`
	// EarlierAt is set if the volume's data was replaced by data that differs from its earlier backups; see
	// VolumeBackup.
	EarlierAt time.Time `json:",omitzero"`
	Problem   string    `json:",omitempty"`
	// Warning describes what the last complete backup skipped, and Incomplete is true if the last backup
	// skipped files. PruneProblem is the error from the last attempt to remove old backups. Shrunk is set
	// while a backup is much smaller than earlier backups.
	Warning      string                 `json:",omitempty"`
	Incomplete   bool                   `json:",omitempty"`
	PruneProblem string                 `json:",omitempty"`
	Shrunk       string                 `json:",omitempty"`
	Locations    []BackupLocationStatus `json:",omitempty"`
}

// BackupLocationStatus is a BackupLocation as returned to API clients.
type BackupLocationStatus struct {
	Node    string
	At      time.Time     `json:",omitzero"`
	Storage BackupStorage `json:",omitempty"`
	Down    bool          `json:",omitempty"`
	Removed bool          `json:",omitempty"` // Removed is true if the node has left the cluster.
}

// RecentBackup is how long a backup without a schedule counts as recent.
const RecentBackup = 7 * 24 * time.Hour

// BackupsInUse returns the volume's backup status for the default target, and for each additional target that
// has a schedule or a recent backup.
func (s *VolumeStatus) BackupsInUse(now time.Time) (used []BackupStatus) {
	for i, b := range s.Backups {
		if i == 0 || b.Every > 0 || now.Sub(b.At) <= RecentBackup {
			used = append(used, b)
		}
	}
	return used
}

// LastBackup returns the time of the newest backup at any target, or zero if there is none.
func (s *VolumeStatus) LastBackup() (last time.Time) {
	for _, b := range s.Backups {
		if b.At.After(last) {
			last = b.At
		}
	}
	return last
}

// NotPruned explains why old backups are not being removed from a target, and how to fix that. Both results
// are empty if old backups are removed normally.
func (s *VolumeStatus) NotPruned(b BackupStatus) (why, remedy string) {
	confirm := "shoal volume backup --confirm-prune"
	args := " " + s.Name
	if s.Backup != nil && s.Backup.Target != b.Target {
		args += " " + b.Target
	}
	switch {
	case !b.EarlierAt.IsZero():
		why = "the volume's data differs from the data in its backups made until " + b.EarlierAt.UTC().Format(time.DateTime+" MST")
		return why, `if data was lost, restore an earlier backup; otherwise run "` + confirm + " --keep N" + args + `"`
	case b.Shrunk != "":
		return b.Shrunk, `if data was lost, restore the earlier backup; otherwise run "` + confirm + args + `"`
	case b.PruneProblem != "":
		return b.PruneProblem, "fix the cause; the next backup tries again"
	}
	return "", ""
}

// Overdue reports whether at least one scheduled backup has been missed entirely.
func (b *BackupStatus) Overdue(now time.Time) bool {
	return b.Every > 0 && now.Sub(b.At) > 2*b.Every+time.Minute
}

// BackupRequest is a request to back up a volume, to list its backups, or to restore it. If no target URL is
// given, the volume's default target is used.
type BackupRequest struct {
	BackupPlan
	TakeOver bool `json:",omitempty"`
	// Source is the name that the volume had when it was backed up. Snapshot is the ID of one backup.
	Source   string `json:",omitempty"`
	Snapshot string `json:",omitempty"`
	Node     string `json:",omitempty"` // Node is the node that reads from the backup target.
	// At makes a restore use the last backup or moment up to this time, instead of the latest one.
	At time.Time `json:",omitzero"`
	// With names further volumes of the same group that a restore may replace.
	With []string `json:",omitempty"`
	// Force allows a restore to replace existing data, and allows a removal to delete the last complete backup.
	Force bool `json:",omitempty"`
	// ConfirmPrune confirms that the volume is meant to have less data or different data than in earlier
	// backups. Partial allows a restore to skip damaged files.
	ConfirmPrune bool `json:",omitempty"`
	Partial      bool `json:",omitempty"`
	// Remove has the IDs of the backups to remove.
	Remove []string `json:",omitempty"`
	// DryRun checks a restore and returns what it would replace, but changes nothing. Backups and removals refuse it.
	DryRun bool `json:",omitempty"`
}

// BackupsRemoved is the response to a request that removes backups.
type BackupsRemoved struct {
	IDs   []string
	Freed uint64 // Freed is the number of bytes freed.
	// Problem explains why the request did not complete. The backups listed in IDs were removed nevertheless.
	Problem string `json:",omitempty"`
}

// PartialRestore is part of the text about a restore that skipped damaged files. Programs use ReasonPartialRestore.
const PartialRestore = ", INCOMPLETE: "

// VolumeSnapshot is one backup of a volume.
type VolumeSnapshot struct {
	ID    string
	At    time.Time
	Bytes uint64
	Files uint64
	Added uint64 // Added is the number of bytes that this backup added to the target.
	// Shrunk is set if the backup is much smaller than an earlier backup, which is kept for that reason.
	Shrunk string `json:",omitempty"`
	// Nodes are the names of the nodes that have the backup, if the target is a directory.
	Nodes []string `json:",omitempty"`
	// Moment is an ID that is the same for all backups from one pause. With names the other data that was read then.
	Moment string   `json:",omitempty"`
	With   []string `json:",omitempty"`
	// Without names the data that should have been read then, too, but was not available.
	Without []string `json:",omitempty"`
	// Hostnames are the hostnames under which the data was written.
	Hostnames []DataHostname `json:",omitempty"`
	// HostPath is the directory or file that was backed up, if it was not a volume.
	HostPath string `json:",omitempty"`
	// File is the name of the only file in the backup, if the host path is not a directory.
	File string `json:",omitempty"`
	// History is as in FullBackup. OtherHistory is true if a restore takes the backup only by its ID.
	History      string `json:",omitempty"`
	OtherHistory bool   `json:",omitempty"`
}
