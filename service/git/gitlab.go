package git

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// On GitLab, a commit status is a job in one of the commit's pipelines. Without a ref and a pipeline's ID, GitLab chooses
// the newest pipeline, whatever its branch. So each status asks GitLab where the running job is. Nothing has to be stored,
// and a new leader finds the jobs that an earlier leader has started.

var gitlabStates = map[State]string{Pending: "running", Success: "success", Failure: "failed", Canceled: "canceled"}

// gitlabJob is an entry in GitLab's list of commit statuses. Older servers do not send the pipeline.
type gitlabJob struct {
	Name     string `json:"name"`
	Status   string `json:"status"`
	Ref      string `json:"ref"`
	Pipeline int64  `json:"pipeline_id"`
}

func isGitLab(address string) bool { return strings.Contains(address, gitlabAPI+"/projects/") }

// setGitLabStatus ends the running jobs of a status, or else adds a job to the pipeline of the status's ref. project is the
// URL of the repository in the API.
func (c apiClient) setGitLabStatus(ctx context.Context, project string, s Status) error {
	project, jobs, err := c.runningJobs(ctx, project, s)
	if err != nil {
		return err
	}
	if len(jobs) > 0 && s.State == Pending {
		return nil // GitLab refuses to start a job that is running.
	}
	if len(jobs) == 0 {
		ref, err := c.pipelineRef(ctx, project, s.Ref)
		if err != nil {
			return err
		}
		jobs = []gitlabJob{{Ref: ref}}
	}
	for _, job := range jobs {
		body := s.body(gitlabStates[s.State])
		body.Ref, body.Pipeline = job.Ref, job.Pipeline
		if err := c.postStatus(ctx, project+"/statuses/"+s.Commit, body); err != nil {
			return err
		}
	}
	return nil
}

// runningJobs returns the unfinished jobs of a status, and the current URL of the project. After a project was renamed,
// GitLab redirects only GET requests, and refuses all others.
func (c apiClient) runningJobs(ctx context.Context, project string, s Status) (current string, running []gitlabJob, _ error) {
	list := "/repository/commits/" + s.Commit + "/statuses"
	response, err := c.send(ctx, http.MethodGet, project+list+"?per_page=100&name="+url.QueryEscape(s.Context), nil)
	if err != nil {
		return "", nil, err
	}
	if response.status == http.StatusNotFound || isTemporary(response.status) {
		return "", nil, statusError(response.status)
	}
	var jobs []gitlabJob
	if response.status != http.StatusOK || json.Unmarshal(response.body, &jobs) != nil {
		return project, nil, nil // A token may be allowed to set statuses, but not to read them.
	}
	for _, job := range jobs {
		if job.Name == s.Context && (job.Status == "running" || job.Status == "pending") {
			running = append(running, job)
		}
	}
	return originOfURL(response.url).urlAt(strings.TrimSuffix(response.url.EscapedPath(), list)), running, nil
}

// pipelineRef returns a ref as GitLab's pipelines name it, or "" if the commit belongs to no known branch or tag.
func (c apiClient) pipelineRef(ctx context.Context, project, ref string) (string, error) {
	switch {
	case plumbing.IsHash(ref):
		return "", nil
	case ref == "" || ref == "HEAD":
		return c.defaultBranch(ctx, project)
	case strings.HasPrefix(ref, BranchPrefix):
		return strings.TrimPrefix(ref, BranchPrefix), nil
	}
	return strings.TrimPrefix(ref, "refs/tags/"), nil
}

// defaultBranch returns the default branch of a project, or "" if the server does not tell it.
func (c apiClient) defaultBranch(ctx context.Context, project string) (string, error) {
	response, err := c.send(ctx, http.MethodGet, project, nil)
	if err != nil {
		return "", err
	}
	if isTemporary(response.status) {
		return "", statusError(response.status)
	}
	var described struct {
		DefaultBranch string `json:"default_branch"`
	}
	_ = json.Unmarshal(response.body, &described) // The request that sets the status reports a missing project or permission.
	return described.DefaultBranch, nil
}
