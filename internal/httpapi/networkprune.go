package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// networkPrune removes unused cluster networks and unused local networks. It keeps the engine networks that
// back cluster networks, because the next task would need them again.
func (s *server) networkPrune(w http.ResponseWriter, r *request) error {
	if !s.inCluster() {
		return s.engine.pass(w, r)
	}
	f, err := r.filters()
	if err != nil {
		return err
	}
	var all network.PruneReport
	if s.managing() {
		if all, err = askCluster(s, r, endpoint.PruneNetworks, networkFilter(f)); err != nil {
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

// pruneByEngine asks the Docker engine to prune its own local networks, and returns the names of the removed
// networks.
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

// pruneEach removes the Docker engine's unused local networks one at a time, and returns their names. It is
// used when the client has a "label!" filter. With several "label!" filters, the engine keeps only networks
// that have all of those labels, so shoal cannot add its own filter to the client's.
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
		// As in the Docker engine's own prune, a network that cannot be removed is skipped without an error.
		if err := s.engine.send(ctx, http.MethodDelete, "/networks/"+n.ID, nil); err == nil {
			removed = append(removed, n.Name)
		} else if errdefs.IsUnavailable(err) {
			return nil, err
		}
	}
	return removed, nil
}
