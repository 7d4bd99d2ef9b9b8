package api

import (
	"slices"
	"strings"
	"time"
)

// GitBranch is a branch that should have a preview environment.
type GitBranch struct {
	Name   string
	Commit string
	// SeenAt is when the leader has first seen the branch at this commit.
	SeenAt time.Time
	// Stack is the name of the preview. The preview may have expired.
	Stack string
	// Problem is the reason why the commit has not got a preview yet.
	Problem string `json:",omitempty"`
}

// GitWait is a commit that is not deployed, because its checks have not succeeded.
type GitWait struct {
	Commit string
	Since  time.Time
	// Checks lists the required checks that have not succeeded.
	Checks []GitCheck `json:",omitempty"`
	// Others names some of the commit's other checks if a required check is missing, because its name may be misspelled.
	Others []string `json:",omitempty"`
	// Problem is the reason why the checks could not be read.
	Problem string `json:",omitempty"`
}

// GitCheck is a check run or a commit status on a git server.
type GitCheck struct {
	Name  string
	State GitCheckState
}

// GitCheckState is the state of a GitCheck.
type GitCheckState string

// These are the states of a check.
const (
	GitCheckMissing   GitCheckState = "missing"
	GitCheckPending   GitCheckState = "pending"
	GitCheckSucceeded GitCheckState = "succeeded"
	GitCheckFailed    GitCheckState = "failed"
	GitCheckSkipped   GitCheckState = "skipped or canceled"
)

// HasFailed reports whether the commit will only be deployed after a rerun of a check.
func (w *GitWait) HasFailed() bool {
	return slices.ContainsFunc(w.Checks, func(c GitCheck) bool { return c.State == GitCheckFailed || c.State == GitCheckSkipped })
}

// String says what the commit waits for.
func (w *GitWait) String() string {
	text := "commit " + ShortCommit(w.Commit) + " waits for "
	if w.Problem != "" {
		return text + "checks that cannot be read: " + w.Problem
	}
	var checks []string
	for _, c := range w.Checks {
		checks = append(checks, "check "+c.Name+" ("+string(c.State)+")")
	}
	text += strings.Join(checks, ", ")
	if len(w.Others) > 0 {
		text += "; its other checks are: " + strings.Join(w.Others, ", ")
	}
	return text
}
