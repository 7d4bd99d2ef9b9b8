package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"shoal/network/networkapi"
)

// networkPrune removes unused networks of both kinds, but not the engine's counterparts
// of cluster networks: the next task would need them again.
func (s *server) networkPrune(w http.ResponseWriter, r *request) error {
	if !s.inCluster() {
		return s.engine.pass(w, r)
	}
	f, err := r.filters()
	if err != nil {
		return err
	}
	q, err := filters.ToJSON(f)
	if err != nil {
		return invalid("invalid filter: %v", err)
	}
	var all network.PruneReport
	if s.managing() {
		a, err := s.ask(r, http.MethodPost, "/shoal/networks/prune", url.Values{"filters": {q}}, nil)
		if err != nil {
			return err
		}
		if err := a.read(&all); err != nil {
			return err
		}
	}
	var local []string
	if f.Contains("label!") {
		local, err = s.pruneEach(r.Context(), f)
	} else {
		local, err = s.pruneByEngine(r, f)
	}
	if err != nil {
		return err
	}
	all.NetworksDeleted = append(all.NetworksDeleted, local...)
	return writeJSON(w, http.StatusOK, all)
}

// pruneByEngine has the engine prune its own networks, and returns their names.
func (s *server) pruneByEngine(r *request, f filters.Args) ([]string, error) {
	f.Add("label!", labelNetwork)
	q, err := filters.ToJSON(f)
	if err != nil {
		return nil, invalid("invalid filter: %v", err)
	}
	local := &answer{header: http.Header{}}
	own := *r
	own.Request = r.Clone(r.Context())
	own.URL.RawQuery = url.Values{"filters": {q}}.Encode()
	if err := s.engine.pass(local, &own); err != nil {
		return nil, err
	}
	var report network.PruneReport
	err = local.read(&report)
	return report.NetworksDeleted, err
}

// pruneEach removes the engine's own unused networks one by one, and returns their names. With several
// "label!" filters, an engine spares only the networks that have all these labels: ours cannot be added to a client's.
func (s *server) pruneEach(ctx context.Context, f filters.Args) (removed []string, err error) {
	matches, err := networkapi.PruneFilter(f, time.Now())
	if err != nil {
		return nil, err
	}
	unused, _, err := s.engineNetworks(ctx, filters.NewArgs(filters.Arg("dangling", "true")))
	if err != nil {
		return nil, err
	}
	for _, n := range unused {
		if _, part := n.Labels[labelNetwork]; part || n.ConfigOnly || !matches(n.Labels, n.Created) {
			continue
		}
		// As in the engine's prune, a network that cannot be removed stays without an error.
		if err := s.engine.send(ctx, http.MethodDelete, "/networks/"+n.ID, nil); err == nil {
			removed = append(removed, n.Name)
		} else if errdefs.IsUnavailable(err) {
			return nil, err
		}
	}
	return removed, nil
}
