package httpapi

import (
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/docker/docker/api/types/filters"
)

// taskLabel is the label that all task containers have, and no other containers.
const taskLabel = "com.docker.swarm.task.id"

// containerList forwards the request to Docker Engine, but handles two filters itself. The "is-task" filter
// only works in swarm mode, which shoal's engines are not in. The network filter must be translated, because
// the engine has different IDs for the cluster's networks.
func (s *server) containerList(w http.ResponseWriter, r *request) error {
	f, err := r.filters()
	if err != nil {
		return s.engine.pass(w, r) // Docker Engine rejects the invalid filters with its own message.
	}
	if err := r.refuseHiddenLabels(f); err != nil {
		return err
	}
	changed, err := s.filterNetworks(r.Context(), f)
	if err != nil {
		return err
	}
	if tasks, err := f.GetBoolOrDefault("is-task", false); f.Contains("is-task") && err == nil {
		for _, value := range f.Get("is-task") {
			f.Del("is-task", value)
		}
		if !tasks {
			return s.listOthers(w, r, f)
		}
		f.Add("label", taskLabel)
		changed = true
	}
	if changed {
		text, err := filters.ToJSON(f)
		if err != nil {
			return invalid("invalid filter: %v", err)
		}
		query := r.URL.Query()
		query.Set("filters", text)
		r.Request = r.Clone(r.Context())
		r.URL.RawQuery = query.Encode()
	}
	return s.passWithNetworks(w, r)
}

// listOthers lists the containers that do not belong to tasks. Docker Engine cannot filter for the absence of
// a label, so listOthers filters the list itself and applies the client's limit afterwards.
func (s *server) listOthers(w http.ResponseWriter, r *request, f filters.Args) error {
	text, err := filters.ToJSON(f)
	if err != nil {
		return invalid("invalid filter: %v", err)
	}
	query := r.URL.Query()
	query.Set("filters", text)
	limit, _ := strconv.Atoi(query.Get("limit"))
	if limit > 0 {
		query.Del("limit")
		query.Set("all", "1")
	}
	var all []json.RawMessage
	if err := s.engine.getJSON(r.Context(), s.engine.path(r, "/containers/json")+"?"+query.Encode(), &all); err != nil {
		return err
	}
	rest := []json.RawMessage{}
	for _, raw := range all {
		var c struct{ Labels map[string]string }
		if err := json.Unmarshal(raw, &c); err != nil {
			return err
		}
		if _, is := c.Labels[taskLabel]; !is && (limit <= 0 || len(rest) < limit) {
			rest = append(rest, r.maskEngineResponse(s.engine.showContainers(r.Context(), raw)))
		}
	}
	return writeJSON(w, http.StatusOK, rest)
}
