package api

import "time"

// RestorePlan says what the restore of a full backup would do.
type RestorePlan struct {
	Backup  string
	SavedAt time.Time
	// Stacks are the stacks that would be written.
	Stacks  []string         `json:",omitempty"`
	Volumes []RestoredVolume `json:",omitempty"`
	// Services would be restored, and Removed would be removed. Both are set only for a single stack.
	Services []string `json:",omitempty"`
	Removed  []string `json:",omitempty"`
	// NeedsForce is set if the restore is refused without RestoreRequest.Force.
	NeedsForce bool     `json:",omitempty"`
	Notes      []string `json:",omitempty"`
}

// RestoredVolume is a volume, a host path or a folder of project files that gets its data from a full backup.
type RestoredVolume struct {
	Name     string
	HostPath string `json:",omitempty"`
	// Bytes is the size of the data in the backup.
	Bytes uint64
	// At is the moment of the data, which is earlier than the end of the backup. Later writes are not in the backup.
	At time.Time `json:",omitzero"`
	// Replaces is set if there is present data, which is set aside.
	Replaces bool `json:",omitempty"`
}
