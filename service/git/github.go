package git

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// workflowRun is a run of a workflow in GitHub Actions.
type workflowRun struct {
	ID       int64  `json:"id"`
	Workflow int64  `json:"workflow_id"`
	Event    string `json:"event"`
	Branch   string `json:"head_branch"`
	Commit   string `json:"head_sha"`
}

// readGitHub reads the commit statuses and check runs of a commit. GitHub has a separate permission for each, and a token
// needs only the permission for the checks that matter.
func (q CheckQuery) readGitHub(ctx context.Context, project string) ([]checkResult, error) {
	commit := project + "/commits/" + q.Commit
	statuses, statusErr := readPages[checkResult](ctx, q.client(), commit+"/status?per_page=100", hasNextLink)
	if statusErr != nil && !errors.Is(statusErr, errChecksDenied) {
		return nil, statusErr
	}
	runs, err := readPages[checkResult](ctx, q.client(), commit+"/check-runs?filter=latest&per_page=100", hasNextLink)
	if errors.Is(err, errChecksDenied) {
		// Fine-grained personal access tokens cannot get the permission for check runs, but they can read GitHub Actions.
		runs, err = q.readJobs(ctx, project)
	}
	known := combineChecks(statuses)
	hasAllNames := !slices.ContainsFunc(q.Names, func(name string) bool { return known[name] == "" })
	switch {
	case errors.Is(err, errChecksDenied) && hasAllNames:
		return statuses, statusErr
	case errors.Is(err, errNoChecksAPI):
		return nil, cmp.Or(statusErr, err)
	}
	return append(statuses, runs...), err
}

// readJobs returns the jobs of GitHub Actions for the commit. A job has the name and the result of its check run.
func (q CheckQuery) readJobs(ctx context.Context, project string) ([]checkResult, error) {
	runs, err := readPages[workflowRun](ctx, q.client(), project+"/actions/runs?per_page=100&head_sha="+q.Commit, hasNextLink)
	if errors.Is(err, errNoChecksAPI) {
		return nil, errChecksDenied // Without GitHub Actions, the refused check runs are the problem.
	}
	if err != nil {
		return nil, err
	}
	var all []checkResult
	for _, run := range latestRuns(runs, q.Commit) {
		address := fmt.Sprintf("%s/actions/runs/%d/jobs?filter=latest&per_page=100", project, run.ID)
		jobs, err := readPages[checkResult](ctx, q.client(), address, hasNextLink)
		if err != nil {
			return nil, err
		}
		for _, job := range jobs {
			job.Suite.ID = run.ID
			all = append(all, job)
		}
	}
	return all, nil
}

// latestRuns returns a commit's newest run for each workflow, event and branch. Each run costs a request, and a scheduled
// workflow adds runs for as long as the commit is the newest.
func latestRuns(runs []workflowRun, commit string) (latest []workflowRun) {
	seen := map[workflowRun]bool{}
	for _, run := range slices.SortedFunc(slices.Values(runs), func(a, b workflowRun) int { return cmp.Compare(b.ID, a.ID) }) {
		kind := workflowRun{Workflow: run.Workflow, Event: run.Event, Branch: run.Branch}
		// A server that does not know the filter by commit lists the runs of all commits.
		if run.Commit == commit && !seen[kind] {
			seen[kind] = true
			latest = append(latest, run)
		}
	}
	return latest
}
