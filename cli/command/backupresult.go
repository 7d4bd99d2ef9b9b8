package command

import "time"

// BackupResult is what the commands that save a backup print with --format.
type BackupResult struct {
	Status BackupStatus
	Error  string `json:",omitempty"`
	// Target is the URL of the target, or the path of the file.
	Target string `json:",omitempty"`
	// ID selects the backup in a restore. A file has none.
	ID      string    `json:",omitempty"`
	History string    `json:",omitempty"`
	SavedAt time.Time `json:",omitzero"`
	// SizeBytes is the size before compression and deduplication. AddedBytes is how much the target has grown.
	SizeBytes  uint64   `json:",omitempty"`
	AddedBytes uint64   `json:",omitempty"`
	Missing    []string `json:",omitempty"`
	Warnings   []string `json:",omitempty"`
}

// BackupStatus says how far a backup has come when its command exits.
type BackupStatus string

// These are the values of BackupStatus.
const (
	BackupComplete    BackupStatus = "complete"
	BackupIncomplete  BackupStatus = "incomplete"
	BackupFailed      BackupStatus = "failed"
	BackupRunning     BackupStatus = "running"     // The command has not waited for the end.
	BackupUnscheduled BackupStatus = "unscheduled" // The command has only removed a schedule.
)

// SetSaved records that a backup was saved.
func (r *BackupResult) SetSaved(at time.Time, missing []string) {
	r.Status = BackupComplete
	r.SavedAt = at
	r.Missing = missing
	if len(missing) > 0 {
		r.Status = BackupIncomplete
	}
}

// WithBackupResult is WithResult for a command that saves a backup.
func (c *CLI) WithBackupResult(in Input, save func(*BackupResult) error) error {
	result := &BackupResult{Status: BackupFailed}
	return c.WithResult(in, func() error { return save(result) }, func(err error) any {
		if err != nil {
			result.Error = err.Error()
		}
		if err != nil && result.Status == BackupUnscheduled {
			result.Status = BackupFailed
		}
		return result
	})
}
