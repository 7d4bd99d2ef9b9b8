package api

import (
	"slices"
	"strings"
	"time"
)

// Schedule tracks the progress of a scheduled job. It is stored in the same transaction that starts a run, so
// that each scheduled time starts exactly one run, even if the leader changes.
type Schedule struct {
	// Until is the last scheduled time that was processed, or the time at which the schedule was set.
	Until time.Time
	Runs  []Run `json:",omitempty"` // Runs holds the most recent runs, oldest first.
}

// Run is one run of a job.
type Run struct {
	Iteration uint64    // Iteration is 0 if the run was missed.
	Revision  string    `json:",omitempty"`
	Due       time.Time `json:",omitzero"` // Due is the scheduled start time. It is zero if a user started the run manually.
	StartedAt time.Time `json:",omitzero"` // StartedAt is zero if the run was missed.
	EndedAt   time.Time `json:",omitzero"`
	Result    RunResult `json:",omitempty"` // Result is empty while the run is in progress.
	Err       string    `json:",omitempty"`
	// Skipped counts the scheduled times that passed while this run was in progress. For a missed run, it
	// counts the earlier missed runs that have no entry of their own.
	Skipped uint64 `json:",omitempty"`
	// Failures counts the failed attempts of the run's tasks. It is set when the run finishes.
	Failures uint64 `json:",omitempty"`
	// Warning describes a problem that the user should know about, even if the run completed.
	Warning string `json:",omitempty"`
	// Total is the number of tasks that must complete, and Concurrent is the number that may run at the same
	// time. Both are 0 for a run of a global job.
	Total, Concurrent uint64 `json:",omitempty"`
}

// RunResult is the outcome of a job run.
type RunResult string

// The results of a run.
const (
	RunComplete RunResult = "complete"
	RunFailed   RunResult = "failed"
	RunStopped  RunResult = "stopped"  // The user stopped the run.
	RunReplaced RunResult = "replaced" // The next scheduled run replaced this run.
	RunMissed   RunResult = "missed"   // No manager could start the run in time.
)

const (
	// MaxRuns is the number of runs kept in a service's history. More are kept if several runs are in
	// progress at the same time.
	MaxRuns = 10
	// MaxOpenRuns is the maximum number of runs of a job that may be in progress at the same time.
	MaxOpenRuns = 10
	// maxRunErr is the maximum length of a run's error message. It is limited because the message is stored
	// again with every change to the service.
	maxRunErr = 200
)

// Overlap is the policy for a scheduled run that becomes due while an earlier run is still in progress.
type Overlap string

// These are the values of Overlap. An empty value means OverlapSkip.
const (
	OverlapSkip    Overlap = "skip"    // The new run is skipped.
	OverlapReplace Overlap = "replace" // The new run replaces the run in progress.
	OverlapAllow   Overlap = "allow"   // Both runs execute concurrently.
)

// Clone returns a copy of the schedule whose runs can be modified safely.
func (s *Schedule) Clone() *Schedule {
	return &Schedule{Until: s.Until, Runs: slices.Clone(s.Runs)}
}

// Open returns the most recent run that is still in progress, or nil if there is none.
func (s *Schedule) Open() *Run {
	if open := s.AllOpen(); len(open) > 0 {
		return open[len(open)-1]
	}
	return nil
}

// AllOpen returns the runs that are still in progress, oldest first. There can be more than one only with
// OverlapAllow.
func (s *Schedule) AllOpen() (open []*Run) {
	if s == nil {
		return nil
	}
	for i := range s.Runs {
		if s.Runs[i].Result == "" {
			open = append(open, &s.Runs[i])
		}
	}
	return open
}

// Run returns the run with the given iteration number, or nil if the run is no longer in the history.
func (s *Schedule) Run(iteration uint64) *Run {
	if s == nil {
		return nil
	}
	for i := range s.Runs {
		if s.Runs[i].Iteration == iteration && s.Runs[i].Result != RunMissed {
			return &s.Runs[i]
		}
	}
	return nil
}

// Add appends a run to the history and drops the oldest finished runs beyond MaxRuns. If several runs are in
// progress, only one of them counts toward the limit.
func (s *Schedule) Add(r Run) {
	s.Runs = append(s.Runs, r)
	excess := len(s.Runs) - MaxRuns - max(0, len(s.AllOpen())-1)
	s.Runs = slices.DeleteFunc(s.Runs, func(r Run) bool {
		if excess <= 0 || r.Result == "" {
			return false
		}
		excess--
		return true
	})
}

// End records the outcome of a run.
func (r *Run) End(result RunResult, err string, at time.Time) {
	r.Result, r.Err, r.EndedAt = result, truncateRunMessage(err), at.UTC()
}

// Warn adds a warning for the user to the run.
func (r *Run) Warn(text string) {
	if r.Warning != "" {
		text = r.Warning + "; " + text
	}
	r.Warning = truncateRunMessage(text)
}

func truncateRunMessage(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxRunErr)], "")
}

// RunSummary describes a job run to users. While the run is in progress, Failures counts the failed attempts
// so far, and Err is the most recent error.
type RunSummary struct {
	Run
	State   RunState  `json:",omitempty"` // State is empty once the run has finished.
	RetryAt time.Time `json:",omitzero"`  // RetryAt is when the next attempt starts, if the run is waiting to retry.
	Tasks   []string  `json:",omitempty"` // Tasks holds the IDs of the run's tasks that are still in the task history.
}

// RunState is the state of a job run that is still in progress.
type RunState string

// The states of a run.
const (
	RunRunning  RunState = "running"
	RunRetrying RunState = "retrying" // The run's tasks have failed and are waiting for their next attempt.
	RunWaiting  RunState = "waiting"  // The run's tasks cannot run at the moment. Err gives the reason.
)
