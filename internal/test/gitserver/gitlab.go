package gitserver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// GitLab serves GitLab's API for the statuses of one commit in the project team/shop, whose default branch is main.
type GitLab struct {
	mu sync.Mutex
	// pipelines has the oldest pipeline first. The ID of a pipeline is its index plus one.
	pipelines []*pipeline
	conflicts int
}

type pipeline struct {
	ref  string
	jobs map[string]string // jobs has the state of each job by its name.
}

// AddPipeline starts a pipeline for the commit, as a push, a tag or a merge request does.
func (g *GitLab) AddPipeline(ref string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pipelines = append(g.pipelines, &pipeline{ref: ref, jobs: map[string]string{}})
}

// Conflict makes the next request that sets a status collide with the request of another client.
func (g *GitLab) Conflict() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.conflicts++
}

// Pipelines describes the pipelines and their jobs, the oldest first, as in "main[shoal/shop:running] v1[]".
func (g *GitLab) Pipelines() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []string
	for _, p := range g.pipelines {
		all = append(all, p.ref+strings.TrimPrefix(fmt.Sprint(p.jobs), "map"))
	}
	return strings.Join(all, " ")
}

// ServeHTTP implements http.Handler.
func (g *GitLab) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	const projects, projectID = "/api/v4/projects/", "7"
	g.mu.Lock()
	defer g.mu.Unlock()
	project, resource, _ := strings.Cut(strings.TrimPrefix(q.URL.EscapedPath(), projects), "/")
	hasMoved := project == strings.ReplaceAll(FormerName, "/", "%2F")
	switch {
	case project != "team%2Fshop" && project != projectID && !hasMoved:
		w.WriteHeader(http.StatusNotFound)
	case q.Header.Get("Authorization") != "Bearer "+Token:
		w.WriteHeader(http.StatusUnauthorized)
	case hasMoved && q.Method != http.MethodGet:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case hasMoved:
		http.Redirect(w, q, strings.Replace(q.URL.RequestURI(), project, projectID, 1), http.StatusMovedPermanently)
	case q.Method == http.MethodPost:
		w.WriteHeader(g.setStatus(q))
	case resource == "":
		_ = json.NewEncoder(w).Encode(map[string]string{"default_branch": "main"})
	default:
		_ = json.NewEncoder(w).Encode(g.jobsNamed(q.FormValue("name")))
	}
}

func (g *GitLab) jobsNamed(name string) []map[string]any {
	jobs := []map[string]any{}
	for i, p := range g.pipelines {
		if state, ok := p.jobs[name]; ok {
			jobs = append(jobs, map[string]any{"name": name, "status": state, "ref": p.ref, "pipeline_id": i + 1})
		}
	}
	return jobs
}

// setStatus puts a job into the newest pipeline that matches the request, or into a new pipeline. It returns the HTTP status.
func (g *GitLab) setStatus(q *http.Request) int {
	var sent struct {
		State, Context, Ref string
		Pipeline            int `json:"pipeline_id"`
	}
	if json.NewDecoder(q.Body).Decode(&sent) != nil {
		return http.StatusBadRequest
	}
	if g.conflicts > 0 {
		g.conflicts--
		return http.StatusConflict
	}
	found := g.newestPipeline(sent.Ref, sent.Pipeline)
	switch {
	case found == nil && sent.Pipeline != 0:
		return http.StatusNotFound
	case found == nil:
		found = &pipeline{ref: cmp.Or(sent.Ref, "main"), jobs: map[string]string{}}
		g.pipelines = append(g.pipelines, found)
	case sent.State == "running" && found.jobs[sent.Context] == "running":
		return http.StatusBadRequest
	}
	found.jobs[sent.Context] = sent.State
	return http.StatusCreated
}

func (g *GitLab) newestPipeline(ref string, id int) *pipeline {
	for i, p := range slices.Backward(g.pipelines) {
		if (ref == "" || ref == p.ref) && (id == 0 || id == i+1) {
			return p
		}
	}
	return nil
}
