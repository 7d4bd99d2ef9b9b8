package api

import "time"

// RunStatus describes the next and the latest run of a job, in the Reason for the job's update status.
type RunStatus struct {
	// Next is when the next run is due, in the schedule's time zone. Zone is the abbreviation of that zone, such as CET.
	Next time.Time `json:",omitzero"`
	Zone string    `json:",omitempty"`
	// State is set while the latest run is unfinished, and Result afterwards.
	State  RunState  `json:",omitempty"`
	Result RunResult `json:",omitempty"`
}

// RunStatus describes the runs of a job whose update status is about its runs.
func (s ServiceWithReason) RunStatus() RunStatus {
	if s.Reason == nil || s.Reason.Run == nil {
		return RunStatus{}
	}
	return *s.Reason.Run
}
