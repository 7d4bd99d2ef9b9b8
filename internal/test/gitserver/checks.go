package gitserver

import (
	"encoding/json"
	"net/http"
	"path"
)

// SetCheck sets the state of a commit's status "test", as a CI system does.
func (r *Repository) SetCheck(commit, state string) { r.checks.Store(commit, state) }

// serveCheck answers Gitea's request for the combined status of a commit.
func (r *Repository) serveCheck(w http.ResponseWriter, q *http.Request) {
	var statuses []map[string]any
	if state, ok := r.checks.Load(path.Base(path.Dir(q.URL.Path))); ok && q.FormValue("page") == "1" {
		statuses = append(statuses, map[string]any{"id": 1, "context": "test", "status": state})
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"statuses": statuses}) // Writing fails only if the client has gone away.
}
