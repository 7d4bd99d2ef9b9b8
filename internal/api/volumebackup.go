package api

import (
	"path"
	"strings"
	"time"

	"shoal/internal/secret"
)

// BackupPlan says where and how a volume is backed up. It has secrets, which no API returns.
type BackupPlan struct {
	Target     BackupTarget
	Passphrase secret.Value
	// Spellings is set if the passphrase was given with white space around it. It has the passphrase for a new
	// repository first, and then the forms that earlier releases may have used. Older nodes use only Passphrase.
	Spellings []secret.Value `json:",omitempty"`
	Every     time.Duration  `json:",omitempty"` // 0: only at a command
	Keep      int            `json:",omitempty"` // how many backups; 0 for all
	Verify    bool           `json:",omitempty"`
	Limit     uint64         `json:",omitempty"` // bytes per second; 0 is no limit
}

// IsDirectory reports whether the target is a directory, which each node may have for itself.
func (p *BackupPlan) IsDirectory() bool { return strings.HasPrefix(p.Target.URL, "/") }

// SameTarget reports whether two plans store their backups in the same place.
func (p *BackupPlan) SameTarget(other *BackupPlan) bool {
	return SameBackupURL(p.Target.URL, other.Target.URL) && path.Clean(p.Target.S3Endpoint) == path.Clean(other.Target.S3Endpoint)
}

// SameBackupURL reports whether two URLs of targets differ at most in redundant slashes and dots.
func SameBackupURL(a, b string) bool { return path.Clean(a) == path.Clean(b) }

// VolumeBackup is what is known of the backups of a volume at one target.
type VolumeBackup struct {
	Plan BackupPlan
	// At is when the data of the last complete backup was read, and VerifiedAt when one was last read back.
	At         time.Time `json:",omitzero"`
	VerifiedAt time.Time `json:",omitzero"`
	// DueFrom is when the last complete backup of the plan began.
	DueFrom time.Time `json:",omitzero"`
	// EarlierAt is set if the volume has got other data than its backups had until then. The plan
	// removes none from then on.
	EarlierAt time.Time `json:",omitzero"`
	// FailedAt and Problem are set if the last attempt of the plan failed.
	FailedAt time.Time `json:",omitzero"`
	Problem  string    `json:",omitempty"`
	// Warning says what the last complete backup has left out, or what else went wrong during it.
	Warning string `json:",omitempty"`
	// Incomplete is set if that backup has left out files.
	Incomplete bool `json:",omitempty"`
	// PruneProblem is why old backups could not be removed the last time.
	PruneProblem string `json:",omitempty"`
	// Shrunk is set while a backup is far smaller than earlier ones. The repository decides that, and this only reports it.
	Shrunk string `json:",omitempty"`
	// Locations are the nodes that have written to a directory, the most recent last.
	Locations []BackupLocation `json:",omitempty"`
}

// BackupLocation is a node that has backups in a directory.
type BackupLocation struct {
	NodeID string
	At     time.Time `json:",omitzero"` // of its last backup
	// Repository is the same for all nodes that share the directory. Older nodes do not report it.
	Repository string        `json:",omitempty"`
	Storage    BackupStorage `json:",omitempty"`
}

// BackupStorage says what kind of file system the directory of a target is on.
type BackupStorage string

// The kinds of storage that matter. All others are "".
const (
	StorageOfData  BackupStorage = "data"    // the file system that has the volume
	StorageNetwork BackupStorage = "network" // such as NFS, which other nodes may have mounted, too
)

// Backups returns copies of the records of all targets of a volume, the default target first.
func (v *Volume) Backups() []VolumeBackup {
	if v.Backup == nil {
		return nil
	}
	return append([]VolumeBackup{*v.Backup}, v.OtherBackups...)
}

// BackupTo returns the record of a plan's target, or nil if the volume has none.
func (v *Volume) BackupTo(plan *BackupPlan) *VolumeBackup {
	for _, b := range v.Backups() {
		if b.Plan.SameTarget(plan) {
			return &b
		}
	}
	return nil
}

// BackupSchedules returns how many targets of a volume have a schedule.
func (v *Volume) BackupSchedules() (n int) {
	for _, b := range v.Backups() {
		if b.Plan.Every > 0 {
			n++
		}
	}
	return n
}

// BackupStatus is what clients see of a volume's backups at one target.
type BackupStatus struct {
	Target     string
	Every      time.Duration `json:",omitempty"`
	Keep       int           `json:",omitempty"`
	Verify     bool          `json:",omitempty"`
	At         time.Time     `json:",omitzero"`
	VerifiedAt time.Time     `json:",omitzero"`
	EarlierAt  time.Time     `json:",omitzero"` // see VolumeBackup
	Problem    string        `json:",omitempty"`
	// Warning, Incomplete, PruneProblem and Shrunk are those of VolumeBackup.
	Warning      string                 `json:",omitempty"`
	Incomplete   bool                   `json:",omitempty"`
	PruneProblem string                 `json:",omitempty"`
	Shrunk       string                 `json:",omitempty"`
	Locations    []BackupLocationStatus `json:",omitempty"`
}

// BackupLocationStatus is what clients see of a BackupLocation.
type BackupLocationStatus struct {
	Node    string
	At      time.Time     `json:",omitzero"`
	Storage BackupStorage `json:",omitempty"`
	Down    bool          `json:",omitempty"`
	Removed bool          `json:",omitempty"` // the node has left the cluster
}

// RecentBackup is how long a backup without a schedule counts as recent.
const RecentBackup = 7 * 24 * time.Hour

// AllBackups returns the status of each target, the default target first. Older managers report only that one.
func (s *VolumeStatus) AllBackups() []BackupStatus {
	if len(s.Backups) == 0 && s.Backup != nil {
		return []BackupStatus{*s.Backup}
	}
	return s.Backups
}

// BackupsInUse is like AllBackups, but leaves out further targets that have no schedule and no recent backup.
func (s *VolumeStatus) BackupsInUse(now time.Time) (used []BackupStatus) {
	for i, b := range s.AllBackups() {
		if i == 0 || b.Every > 0 || now.Sub(b.At) <= RecentBackup {
			used = append(used, b)
		}
	}
	return used
}

// LastBackup returns the time of the newest backup at any target, or zero if there is none.
func (s *VolumeStatus) LastBackup() (last time.Time) {
	for _, b := range s.AllBackups() {
		if b.At.After(last) {
			last = b.At
		}
	}
	return last
}

// NotPruned says why old backups are not removed from a target and what to do, or returns "" if they are.
func (s *VolumeStatus) NotPruned(b BackupStatus) (why, remedy string) {
	confirm := "shoal volume backup --confirm-prune"
	args := " " + s.Name
	if s.Backup != nil && s.Backup.Target != b.Target {
		args += " " + b.Target
	}
	switch {
	case !b.EarlierAt.IsZero():
		why = "the volume has other data than its backups had until " + b.EarlierAt.UTC().Format(time.DateTime+" MST")
		return why, `if data was lost, restore an earlier backup; otherwise run "` + confirm + " --keep N" + args + `"`
	case b.Shrunk != "":
		return b.Shrunk, `if data was lost, restore the earlier backup; otherwise run "` + confirm + args + `"`
	case b.PruneProblem != "":
		return b.PruneProblem, "fix the cause; the next backup tries again"
	}
	return "", ""
}

// Overdue reports whether a whole backup of the schedule has been left out.
func (b *BackupStatus) Overdue(now time.Time) bool {
	return b.Every > 0 && now.Sub(b.At) > 2*b.Every+time.Minute
}

// BackupRequest asks for a backup of a volume, for a list of them, or for a restore. Without the URL of
// a target, it is about the volume's default target.
type BackupRequest struct {
	BackupPlan
	TakeOver bool `json:",omitempty"`
	// Source is the name that the volume had when it was saved, and Snapshot the ID of one backup.
	Source   string `json:",omitempty"`
	Snapshot string `json:",omitempty"`
	Node     string `json:",omitempty"` // that reads the target
	Force    bool   `json:",omitempty"` // a restore may replace data, and a removal may take the last whole backup
	// ConfirmPrune and Partial are those of VolumeOperation.
	ConfirmPrune bool `json:",omitempty"`
	Partial      bool `json:",omitempty"`
	// Remove has the IDs of the backups to remove.
	Remove []string `json:",omitempty"`
}

// BackupsRemoved is the answer to a request that removes backups.
type BackupsRemoved struct {
	IDs   []string
	Freed uint64 // bytes
	// Problem is why the request was not completed, although the backups in IDs are removed.
	Problem string `json:",omitempty"`
}

// PartialRestore is in the notice and the outcome of a restore that left out damaged files. Clients look for it.
const PartialRestore = ", INCOMPLETE: "

// VolumeSnapshot is one backup of a volume.
type VolumeSnapshot struct {
	ID    string
	At    time.Time
	Bytes uint64
	Files uint64
	Added uint64 // bytes that it added to the target
	// Shrunk is set if the backup is far smaller than an earlier one, and no person has confirmed that.
	Shrunk string `json:",omitempty"`
	// Nodes are the names of the nodes that have the backup, if the target is a directory.
	Nodes []string `json:",omitempty"`
}
