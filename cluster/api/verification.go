package api

import (
	"slices"
	"time"
)

// VerificationLabel marks the services and volumes of the temporary copy with which a backup is verified. The value is the
// name of the original stack.
const VerificationLabel = "com.shoal.verification"

// VerifyRequest is a request to rehearse the restore of the newest full backup at a target.
type VerifyRequest struct {
	// FullBackupAccess needs only the URL if the target has a schedule, whose credentials are then used.
	FullBackupAccess
	// Stacks selects stacks. The default is all stacks of the backup.
	Stacks []string `json:",omitempty"`
	// Every repeats the verification at this interval. If it is 0, an existing schedule stays as it is.
	Every time.Duration `json:",omitempty"`
	Limit uint64        `json:",omitempty"` // Limit is the maximum transfer rate in bytes per second.
	// Stop removes the schedule and cancels the verification in progress, instead of starting one.
	Stop bool `json:",omitempty"`
}

// VerifyResult is the result of the verification of one stack. Later releases may add values.
type VerifyResult string

// The values of VerifyResult.
const (
	VerifyPassed VerifyResult = "passed"
	// VerifyPartial means that the data was restored, but services that could bypass the isolation were not started.
	VerifyPartial VerifyResult = "partly passed"
	// VerifyUnhealthy means that the data was restored, but a service did not become healthy in the isolated copy.
	VerifyUnhealthy VerifyResult = "unhealthy in isolation"
	// VerifyNoRoom means that the cluster does not have the disk space, memory or processors for a copy.
	VerifyNoRoom VerifyResult = "no room"
	// VerifyFailed means that the data, an image or a spec could not be restored.
	VerifyFailed VerifyResult = "failed"
)

// HasPassed reports whether everything that was tried has worked.
func (r VerifyResult) HasPassed() bool { return r == VerifyPassed || r == VerifyPartial }

// StackVerification is the last verification of one stack.
type StackVerification struct {
	Stack  string
	RunID  string
	Backup string `json:",omitempty"`
	Result VerifyResult
	At     time.Time
	// Duration is the time from the start of the restore until the copy was healthy, or had failed.
	Duration time.Duration
	// PassedAt is when a verification of the stack has last passed, completely or partly.
	PassedAt time.Time `json:",omitzero"`
	Problems []string  `json:",omitempty"`
	// Skipped has a sentence for each service that was not started.
	Skipped []string `json:",omitempty"`
	// Notes describe how the copy differed from the original.
	Notes []string `json:",omitempty"`
}

// VerificationStatus has the schedule and the results of the verifications at a target.
type VerificationStatus struct {
	Every time.Duration `json:",omitempty"`
	// RunID and StartedAt belong to the last verification, which may still be in progress.
	RunID      string
	StartedAt  time.Time
	InProgress bool     `json:",omitempty"`
	Progress   Progress `json:",omitzero"`
	// Error says why the last verification has ended before its last stack.
	Error  string              `json:",omitempty"`
	Stacks []StackVerification `json:",omitempty"`
}

// Failures returns the stacks whose last verification has not passed.
func (s *VerificationStatus) Failures() []StackVerification {
	return slices.DeleteFunc(slices.Clone(s.Stacks), func(v StackVerification) bool { return v.Result.HasPassed() })
}

// Verification is the part of a FullBackupTarget that records its verifications.
type Verification struct {
	Results VerificationStatus
	// Plan is the request that the schedule repeats, and DueFrom is when that request has last begun.
	Plan    *VerifyRequest `json:",omitempty"`
	DueFrom time.Time      `json:",omitzero"`
	// Run is the request in progress. A new leader continues it.
	Run *VerifyRequest `json:",omitempty"`
	// Copy is the name of the temporary stack, from before it is created until it has been removed.
	Copy string `json:",omitempty"`
	// CopyVolumes names the volumes of the copy, once its removal has begun.
	CopyVolumes []string `json:",omitempty"`
}

// Status returns what API clients get. It returns nil for nil.
func (v *Verification) Status() *VerificationStatus {
	if v == nil {
		return nil
	}
	s := v.Results
	s.InProgress = v.Run != nil
	if v.Plan != nil {
		s.Every = v.Plan.Every
	}
	return &s
}

// IsActive reports whether a verification is scheduled or in progress. v may be nil.
func (v *Verification) IsActive() bool { return v != nil && (v.Plan != nil || v.Run != nil) }
