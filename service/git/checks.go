package git

import (
	"cmp"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// checkResult is a check run or a commit status, with the fields of all supported servers.
type checkResult struct {
	ID int64 `json:"id"`
	// GitLab's statuses and GitHub's check runs have a Name. The statuses of GitHub, Gitea and Forgejo have a Context.
	Name    string `json:"name"`
	Context string `json:"context"`
	// GitHub's statuses have a State, and all others a Status. A completed check run also has a Conclusion.
	State      string `json:"state"`
	Status     string `json:"status"`
	Conclusion string `json:"conclusion"`
	// Description is the text beside a commit status.
	Description string `json:"description"`
	// Suite tells apart the check runs of different workflows and events on GitHub, which may have the same name.
	Suite struct {
		ID int64 `json:"id"`
	} `json:"check_suite"`
}

// skippedByGitea is the description of a job that Gitea or Forgejo has skipped. It is never translated. Older versions
// have no state for such a job, and report it as a success.
const skippedByGitea = "Has been skipped"

func (r checkResult) name() string { return cmp.Or(r.Context, r.Name) }

func (r checkResult) state() api.GitCheckState {
	switch cmp.Or(r.Conclusion, r.State, r.Status) {
	case "success":
		if r.Description == skippedByGitea {
			return api.GitCheckSkipped
		}
		return api.GitCheckSucceeded
	case "failure", "failed", "error", "warning", "timed_out", "action_required", "startup_failure":
		return api.GitCheckFailed
	case "skipped", "canceled", "cancelled", "neutral", "stale": //nolint:misspell // GitHub's spelling
		return api.GitCheckSkipped // That is no success: a job is also skipped if a job that it needs has failed.
	}
	return api.GitCheckPending
}

// precedence orders the states of checks with the same name. The later state counts.
var precedence = []api.GitCheckState{api.GitCheckSkipped, api.GitCheckSucceeded, api.GitCheckPending, api.GitCheckFailed}

// combineChecks returns one state for each name. A rerun replaces the earlier result of its suite.
func combineChecks(results []checkResult) map[string]api.GitCheckState {
	type key struct {
		name  string
		suite int64
	}
	newest := map[key]checkResult{}
	for _, r := range results {
		if k := (key{r.name(), r.Suite.ID}); r.ID >= newest[k].ID {
			newest[k] = r
		}
	}
	states := map[string]api.GitCheckState{}
	for k, r := range newest {
		if slices.Index(precedence, r.state()) > slices.Index(precedence, states[k.name]) {
			states[k.name] = r.state()
		}
	}
	return states
}
