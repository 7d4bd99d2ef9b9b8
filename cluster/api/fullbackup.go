package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// A full backup has the cluster's state, its built images and all its data. See service/backups/DESIGN.md.

// KindFullBackupTarget is the kind of FullBackupTarget.
const KindFullBackupTarget Kind = "backup-target"

// Retention says which full backups are kept: the last ones, and the last one of each of the most recent hours, days,
// weeks, months and years that have a backup.
type Retention struct {
	Last    int `json:",omitempty"`
	Hourly  int `json:",omitempty"`
	Daily   int `json:",omitempty"`
	Weekly  int `json:",omitempty"`
	Monthly int `json:",omitempty"`
	Yearly  int `json:",omitempty"`
}

// DefaultRetention applies if a user has never chosen a retention for a target.
func DefaultRetention() Retention {
	return Retention{Last: 3, Hourly: 24, Daily: 7, Weekly: 4, Monthly: 6}
}

// String lists the numbers that are set, such as "3 last, 7 daily".
func (r Retention) String() string {
	var parts []string
	add := func(n int, tier string) {
		if n != 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, tier))
		}
	}
	add(r.Last, "last")
	add(r.Hourly, "hourly")
	add(r.Daily, "daily")
	add(r.Weekly, "weekly")
	add(r.Monthly, "monthly")
	add(r.Yearly, "yearly")
	return strings.Join(parts, ", ")
}

// FullBackupAccess is everything that is needed to read or write full backups.
type FullBackupAccess struct {
	Target     BackupTarget
	Passphrase secret.Value `json:",omitzero"`
}

// FullBackupRequest is a request to save a full backup.
type FullBackupRequest struct {
	FullBackupAccess
	// Every repeats the backup at this interval. If it is 0, an existing schedule stays as it is.
	Every time.Duration `json:",omitempty"`
	// Keep is the retention. If it is zero, that of the last backup at the target applies.
	Keep     Retention `json:",omitzero"`
	Verify   bool      `json:",omitempty"` // Verify reads all new snapshots back.
	Limit    uint64    `json:",omitempty"` // Limit is the maximum transfer rate of each node, in bytes per second.
	TakeOver bool      `json:",omitempty"` // TakeOver allows a target that another cluster has written to.
	// ConfirmPrune lets this backup remove the backups that are kept as a precaution, if the target is full. A schedule
	// does not repeat it.
	ConfirmPrune bool `json:",omitempty"`
	// ReadBackLimit is the maximum number of bytes that a backup reads back without Verify. A negative number means no
	// limit. If it is nil, the limit of the last backup at the target applies.
	ReadBackLimit *int64 `json:",omitempty"`
	// Continuous also stores the changes between the scheduled backups. If it is nil, the target's setting stays as it is.
	Continuous *bool `json:",omitempty"`
	// KeepContinuous is how long these changes are kept. If it is 0, the span of the last backup at the target applies.
	KeepContinuous time.Duration `json:",omitempty"`
}

// FullBackupTarget records the full backups of the cluster at one target.
type FullBackupTarget struct {
	Meta
	// Plan is the request that the schedule repeats. Without a schedule, it has no credentials.
	Plan FullBackupRequest
	// Repository identifies the backups at the target. A scheduled backup does not begin new ones, because the
	// directory may only be unmounted.
	Repository string `json:",omitempty"`
	// Run is the backup in progress, and Outcome the result of the last one.
	Run     *FullBackupRun     `json:",omitempty"`
	Outcome *FullBackupOutcome `json:",omitempty"`
	// DueFrom is when the last complete backup began, or when the schedule was set.
	DueFrom time.Time `json:",omitzero"`
	// CompleteAt is the time of the last complete backup.
	CompleteAt time.Time `json:",omitzero"`
	// Data has the time of the newest snapshot of each volume and host path, by name.
	Data map[string]time.Time `json:",omitempty"`
	// Verification is nil if no restore from the target was rehearsed.
	Verification *Verification `json:",omitempty"`
	// Continuous is nil unless the plan is continuous.
	Continuous *ContinuousStatus `json:",omitempty"`
}

// Kind implements Object.
func (*FullBackupTarget) Kind() Kind { return KindFullBackupTarget }

// FullBackupRun is a full backup in progress. A new leader repeats it.
type FullBackupRun struct {
	ID        string
	Request   FullBackupRequest
	Since     time.Time
	Scheduled bool `json:",omitempty"`
	// ConfirmPrune is FullBackupRequest.ConfirmPrune. Request does not have it, because a schedule repeats Request.
	ConfirmPrune bool `json:"HasExplicitKeep,omitempty"`
}

// FullBackupOutcome is the result of a FullBackupRun.
type FullBackupOutcome struct {
	RunID string
	At    time.Time
	// Backup describes the new backup. It is nil if none was saved, and Error then says why.
	Backup *FullBackup `json:",omitempty"`
	Error  string      `json:",omitempty"`
	// Damage describes the damaged data that was found when a part of the earlier backups was read back.
	Damage string `json:",omitempty"`
	// ReadBackProblem says why the earlier backups could not be read back.
	ReadBackProblem string `json:",omitempty"`
	// Shrunk names the data that has become far smaller, for which an earlier backup is kept.
	Shrunk       []string `json:",omitempty"`
	PruneProblem string   `json:",omitempty"`
	Warnings     []string `json:",omitempty"`
	ReadBack     uint64   `json:",omitempty"` // ReadBack is the number of bytes that were read back.
	Removed      int      `json:",omitempty"` // Removed is the number of old backups that were removed.
	Freed        uint64   `json:",omitempty"`
}

// IsComplete reports whether a backup was saved, and misses nothing.
func (o *FullBackupOutcome) IsComplete() bool { return o.Backup != nil && len(o.Backup.Missing) == 0 }

// FullBackup describes one full backup.
type FullBackup struct {
	ID      string
	At      time.Time
	Stacks  []string `json:",omitempty"`
	Volumes int      // Volumes includes host paths and written project files.
	Images  int
	Bytes   uint64 // Bytes is the size of all contents, before compression and deduplication.
	Added   uint64 // Added is the number of bytes that this backup added to the target.
	// Missing has a sentence for each thing that should be in the backup, but is not.
	Missing []string `json:",omitempty"`
	// History names the backups of one cluster. A restored cluster begins a new history, at RestoredAt.
	History    string    `json:",omitempty"`
	RestoredAt time.Time `json:",omitzero"`
	// Manager is the hostname of the leader that has saved the backup.
	Manager string `json:",omitempty"`
	// Own is true if the backup is in the history of the cluster that lists it.
	Own bool `json:",omitempty"`
	// Timeline is set if the backup is the newest moment of a continuous backup.
	Timeline *Timeline `json:",omitempty"`
}

// Progress describes the current step of a backup or a restore.
type Progress struct {
	Step  string
	Bytes uint64 `json:",omitempty"`
	Total uint64 `json:",omitempty"` // Total is 0 if it is unknown.
}

// FullBackupStatus is a FullBackupTarget as it is returned to API clients.
type FullBackupStatus struct {
	Target     string
	Every      time.Duration      `json:",omitempty"`
	Keep       Retention          `json:",omitzero"`
	DueFrom    time.Time          `json:",omitzero"`
	CompleteAt time.Time          `json:",omitzero"`
	RunID      string             `json:",omitempty"` // RunID is set while a backup is in progress.
	Progress   Progress           `json:",omitzero"`
	Outcome    *FullBackupOutcome `json:",omitempty"`
	// Verification is nil if no restore from the target was rehearsed.
	Verification *VerificationStatus `json:",omitempty"`
	// Continuous is nil unless the target has a continuous backup.
	Continuous *ContinuousStatus `json:",omitempty"`
}

// Status returns the target's status, without the progress of a backup.
func (t *FullBackupTarget) Status() FullBackupStatus {
	s := FullBackupStatus{
		Target:     t.Plan.Target.URL,
		Every:      t.Plan.Every,
		Keep:       t.Plan.Keep,
		DueFrom:    t.DueFrom,
		CompleteAt: t.CompleteAt,
		Outcome:    t.Outcome,
		Continuous: t.Continuous,
	}
	s.Verification = t.Verification.Status()
	if t.Run != nil {
		s.RunID = t.Run.ID
	}
	return s
}

// IsLate reports whether at least one scheduled backup has been missed entirely.
func (s FullBackupStatus) IsLate(now time.Time) bool {
	return s.Every > 0 && now.Sub(s.DueFrom) > 2*s.Every+time.Minute
}

// KindRestore is the kind of Restore.
const KindRestore Kind = "restore"

// RestoreRequest is a request to restore a full backup.
type RestoreRequest struct {
	FullBackupAccess
	// Backup is the ID of a backup or a moment. If it is empty, the last one up to At is used, or else the latest one.
	Backup string    `json:",omitempty"`
	At     time.Time `json:",omitzero"`
	// History limits the choice to one history; see FullBackup.History.
	History string `json:",omitempty"`
	// Stack restores only this stack, into the running cluster. As gives it another name, and isolates it.
	Stack string `json:",omitempty"`
	As    string `json:",omitempty"`
	// Allow lists what a copy may use from the start: routes, ports, schedules or outbound.
	Allow []string `json:",omitempty"`
	// Force allows replacing an existing stack and its data.
	Force bool   `json:",omitempty"`
	Limit uint64 `json:",omitempty"` // Limit is the maximum transfer rate in bytes per second.
}

// Restore is the latest restore of the whole cluster, or of one stack. A new leader continues it.
type Restore struct {
	Meta
	// Request names its backup by ID. It has no credentials once the restore has ended.
	Request RestoreRequest
	Status  RestoreStatus
	// Who has requested the restore of a stack.
	Who string `json:",omitempty"`
	// IsSubmitted is set together with the submission of the deployment that restores a stack. Both have the same ID.
	IsSubmitted bool `json:",omitempty"`
	// Verification is set if the restore makes the temporary copy of a verification. It has what is known of the result.
	Verification *StackVerification `json:",omitempty"`
}

// Kind implements Object.
func (*Restore) Kind() Kind { return KindRestore }

// RestorePhase is the phase of a Restore.
type RestorePhase string

// These are the phases of a restore.
const (
	RestoreNodes    RestorePhase = "nodes"    // The leader finds out which of the backup's nodes are lost.
	RestoreData     RestorePhase = "data"     // Volumes, images and specs are restored.
	RestoreStarting RestorePhase = "starting" // The services start in the order of their dependencies.
	RestoreEnded    RestorePhase = "ended"
)

// RestoreStatus is the status of a Restore.
type RestoreStatus struct {
	ID      string
	Target  string
	Backup  string
	SavedAt time.Time
	// Stack is the stack that is written. It is empty for the whole cluster.
	Stack    string `json:",omitempty"`
	Phase    RestorePhase
	Progress Progress `json:",omitzero"`
	// Notes describe what was done differently than in the backup. Problems describe what was not restored, or does not serve.
	Notes    []string `json:",omitempty"`
	Problems []string `json:",omitempty"`
	// Volumes is the data that the restore of a stack writes.
	Volumes []RestoredVolume `json:",omitempty"`
	// Stacks are the stacks that the restore has started.
	Stacks  []string  `json:",omitempty"`
	EndedAt time.Time `json:",omitzero"`
}
