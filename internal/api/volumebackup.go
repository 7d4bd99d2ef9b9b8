package api

import "time"

// BackupPlan says where and how a volume is backed up. It has secrets, which no API returns.
type BackupPlan struct {
	Target     BackupTarget
	Passphrase string
	Every      time.Duration `json:",omitempty"` // 0: only at a command
	Keep       int           `json:",omitempty"` // how many backups; 0 for all
	Verify     bool          `json:",omitempty"`
	Limit      uint64        `json:",omitempty"` // bytes per second; 0 is no limit
}

// VolumeBackup is what is known of the backups of a volume.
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
}

// BackupStatus is what clients see of a volume's backups.
type BackupStatus struct {
	Target     string
	Every      time.Duration `json:",omitempty"`
	Keep       int           `json:",omitempty"`
	Verify     bool          `json:",omitempty"`
	At         time.Time     `json:",omitzero"`
	VerifiedAt time.Time     `json:",omitzero"`
	EarlierAt  time.Time     `json:",omitzero"` // see VolumeBackup
	Problem    string        `json:",omitempty"`
}

// Overdue reports whether a whole backup of the schedule has been left out.
func (b *BackupStatus) Overdue(now time.Time) bool {
	return b.Every > 0 && now.Sub(b.At) > 2*b.Every+time.Minute
}

// BackupRequest asks for a backup of a volume, for a list of them, or for a restore. Without the URL of
// a target, it is about the volume's last one.
type BackupRequest struct {
	BackupPlan
	TakeOver bool `json:",omitempty"`
	// Source is the name that the volume had when it was saved, and Snapshot the ID of one backup.
	Source   string `json:",omitempty"`
	Snapshot string `json:",omitempty"`
	Node     string `json:",omitempty"` // that reads the target
	Force    bool   `json:",omitempty"` // a restore may replace data
}

// VolumeSnapshot is one backup of a volume.
type VolumeSnapshot struct {
	ID    string
	At    time.Time
	Bytes uint64
	Files uint64
	Added uint64 // bytes that it added to the target
}
