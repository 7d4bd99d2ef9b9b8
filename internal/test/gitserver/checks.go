package gitserver

import (
	"encoding/json"
	"net/http"
	"path"
	"strings"
)

// Skipped is a state for SetCheck. The server reports it as older versions of Gitea and Forgejo do: as a
// success with a special description.
const Skipped = "skipped"

// SetCheck sets the state of a commit's status "test", as a CI system does.
func (r *Repository) SetCheck(commit, state string) { r.checks.Store(commit, state) }

// serveCheck answers Gitea's request for the combined status of a commit.
func (r *Repository) serveCheck(w http.ResponseWriter, q *http.Request) {
	var statuses []map[string]any
	if state, ok := r.checks.Load(path.Base(path.Dir(q.URL.Path))); ok && q.FormValue("page") == "1" {
		status := map[string]any{"id": 1, "context": "test", "status": state}
		if state == Skipped {
			status["status"], status["description"] = "success", "Has been skipped"
		}
		statuses = append(statuses, status)
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"statuses": statuses}) // Writing fails only if the client has gone away.
}

// serveStatuses stores a commit status. Like Gitea, it also answers a GET of the same URL with status 200.
func (r *Repository) serveStatuses(w http.ResponseWriter, q *http.Request) {
	var s struct{ State, Context, Description string }
	switch {
	case q.Method != http.MethodPost:
		_ = json.NewEncoder(w).Encode([]any{})
	case json.NewDecoder(q.Body).Decode(&s) != nil:
		w.WriteHeader(http.StatusUnprocessableEntity)
	default:
		r.mu.Lock()
		defer r.mu.Unlock()
		r.statuses = append(r.statuses, strings.Join([]string{path.Base(q.URL.Path), s.Context, s.State, s.Description}, " "))
		w.WriteHeader(http.StatusCreated)
	}
}

// FormerName is a name that the repository team/shop had before it was renamed.
const FormerName = "team/old-shop"

// redirectFormerName answers as Gitea does for a renamed repository: with status 301, whatever the method.
func redirectFormerName(w http.ResponseWriter, q *http.Request) {
	http.Redirect(w, q, strings.Replace(q.URL.RequestURI(), FormerName, "team/shop", 1), http.StatusMovedPermanently)
}
