package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/network/networkapi"
)

// Clients see a single list of networks: those of the cluster and those that belong
// only to the local engine.

// engineNetworks returns the engine's networks, both decoded and as the engine sent
// them.
func (s *server) engineNetworks(ctx context.Context, f filters.Args) ([]engineNetwork, []json.RawMessage, error) {
	path := "/networks"
	if f.Len() > 0 {
		q, err := filters.ToJSON(f)
		if err != nil {
			return nil, nil, invalid("invalid filter: %v", err)
		}
		path += "?" + url.Values{"filters": {q}}.Encode()
	}
	var raws []json.RawMessage
	if err := s.engine.getJSON(ctx, path, &raws); err != nil {
		return nil, nil, err
	}
	networks := make([]engineNetwork, len(raws))
	for i, r := range raws {
		if err := json.Unmarshal(r, &networks[i]); err != nil {
			return nil, nil, invalid("read the engine's networks: %v", err)
		}
	}
	return networks, raws, nil
}

func (s *server) networkList(w http.ResponseWriter, r *request) error {
	if !s.inCluster() {
		return s.engine.pass(w, r)
	}
	f, err := r.filters()
	if err != nil {
		return err
	}
	if err := network.ValidateFilters(f); err != nil {
		return invalid("%v", err)
	}
	list, err := s.clusterNetworks(r, f)
	if err != nil {
		return err
	}
	ours := map[string]bool{}
	for _, n := range s.node.Networks() {
		ours[n.ID] = true
	}
	if !r.reader().seesEngine() {
		return writeJSON(w, http.StatusOK, list)
	}
	local, raws, err := s.engineNetworks(r.Context(), f)
	if err != nil {
		return err
	}
	for i, n := range local {
		if !ours[n.Labels[labelNetwork]] {
			list = append(list, raws[i])
		}
	}
	return writeJSON(w, http.StatusOK, list)
}

// clusterNetworks returns the cluster's networks; on a worker, only those that it
// knows.
func (s *server) clusterNetworks(r *request, f filters.Args) ([]json.RawMessage, error) {
	list := []json.RawMessage{}
	if !s.managing() {
		known, err := networkapi.ListNetworks(s.node.Networks(), f, func(*api.Network) bool { return true })
		for _, n := range known {
			list = append(list, raw(n))
		}
		return list, err
	}
	q, err := filters.ToJSON(f)
	if err != nil {
		return nil, invalid("invalid filter: %v", err)
	}
	a, err := s.ask(r, http.MethodGet, "/shoal/networks", url.Values{"filters": {q}}, nil)
	if err != nil {
		return nil, err
	}
	return list, a.read(&list)
}

// findNetwork finds the network that a client refers to.
func (s *server) findNetwork(r *request, ref, scope string) (candidate, error) {
	// Without a scope, a predefined name refers to the engine's network.
	if n, ok := api.Predefined(ref); ok && (scope == scopeSwarm || ref == n.ID && scope == "") {
		return candidate{id: n.ID, name: n.Spec.Name, cluster: true}, nil
	}
	known := s.node.Networks()
	if s.managing() {
		a, err := s.ask(r, http.MethodGet, "/shoal/networks", nil, nil)
		if err != nil {
			return candidate{}, err
		}
		var list []network.Summary
		if err := a.read(&list); err != nil {
			return candidate{}, err
		}
		known = nil
		for _, n := range list {
			o := &api.Network{Meta: api.Meta{ID: n.ID}}
			o.Spec.Name, o.Spec.Attachable = n.Name, n.Attachable
			o.Spec.DriverConfiguration = &swarm.Driver{Name: n.Driver}
			known = append(known, o)
		}
	}
	local, _, err := s.engineNetworks(r.Context(), filters.Args{})
	if err != nil && scope != scopeSwarm {
		return candidate{}, err
	}
	return pick(ref, scope, candidates(local, known))
}

// knownNetwork is findNetwork without asking the managers.
func (s *server) knownNetwork(r *request, ref string) (candidate, error) {
	local, _, err := s.engineNetworks(r.Context(), filters.Args{})
	if err != nil {
		return candidate{}, err
	}
	return pick(ref, "", candidates(local, s.node.Networks()))
}

// networkWithStatus is a network as clients from API 1.52 on read it.
type networkWithStatus struct {
	network.Inspect
	Status *networkapi.Status `json:",omitempty"`
}

func (s *server) networkInspect(w http.ResponseWriter, r *request) error {
	if !s.inCluster() {
		return s.engine.pass(w, r)
	}
	scope, err := r.query("scope")
	if err != nil {
		return err
	}
	c, err := s.findNetwork(r, r.vars["id"], scope)
	if err != nil {
		return err
	}
	if !c.cluster {
		return s.engine.pass(w, r.at("/networks/"+c.id))
	}
	var out networkWithStatus
	if n, ok := api.Predefined(c.id); ok {
		return writeJSON(w, http.StatusOK, networkapi.PredefinedResource(n))
	}
	if s.managing() {
		a, err := s.ask(r, http.MethodGet, "/shoal/networks/"+c.id, r.URL.Query(), nil)
		if err != nil {
			return err
		}
		if err := a.read(&out); err != nil {
			return err
		}
	} else {
		for _, n := range s.node.Networks() {
			if n.ID == c.id {
				out.Inspect = networkapi.Resource(n)
			}
		}
	}
	if c.engineID != "" && r.reader().seesEngine() {
		// As in Docker, this lists only the containers of this machine, and is null if
		// there are none. (In Docker, the engine then does not have the network.)
		for _, id := range append(c.otherIDs, c.engineID) {
			var here network.Inspect
			if err := s.engine.getJSON(r.Context(), "/networks/"+id, &here); err != nil || len(here.Containers) == 0 {
				continue
			}
			if out.Containers == nil {
				out.Containers = map[string]network.EndpointResource{}
			}
			maps.Copy(out.Containers, here.Containers)
		}
	}
	if r.version.less(newTypes) {
		out.Status = nil
	}
	return writeJSON(w, http.StatusOK, out)
}

// optionalIPv6 is the first API version whose clients tell "no IPv6" from "as usual".
var optionalIPv6 = version{1, 46}

func (s *server) networkCreate(w http.ResponseWriter, r *request) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil {
		return badJSON(err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	var req network.CreateRequest
	if json.Unmarshal(body, &req) != nil {
		return s.engine.pass(w, r) // the engine rejects what is not valid JSON
	}
	taken := errdefs.ErrAlreadyExists.WithMessage("network with name " + req.Name + " already exists")
	if r.version.less(optionalIPv6) && req.EnableIPv6 != nil && !*req.EnableIPv6 {
		req.EnableIPv6 = nil // older clients always send it
	}
	if !networkapi.ClusterNetwork(req) {
		for _, n := range s.node.Networks() {
			if n.Spec.Name == req.Name {
				return taken
			}
		}
		return s.engine.pass(w, r)
	}
	if !s.managing() {
		return notManager(s.node.Status())
	}
	// An engine that does not answer must not prevent a cluster network.
	local, _, _ := s.engineNetworks(r.Context(), filters.Args{})
	for _, n := range local {
		if _, part := n.Labels[labelNetwork]; n.Name == req.Name && !part && !isPredefined(req.Name) {
			return taken
		}
	}
	a, err := s.ask(r, http.MethodPost, "/shoal/networks/create", nil, req)
	if err != nil {
		return err
	}
	return a.pass(w)
}

// isPredefined reports whether every engine has a network of this name. Requests to
// create one get a different error.
func isPredefined(name string) bool {
	_, ok := api.Predefined(name)
	return ok || name == "none"
}

func (s *server) networkRemove(w http.ResponseWriter, r *request) error {
	if !s.inCluster() {
		return s.engine.pass(w, r)
	}
	c, err := s.findNetwork(r, r.vars["id"], "")
	switch {
	case err != nil:
		return err
	case !c.cluster:
		for _, n := range s.node.Networks() {
			if from := n.Spec.ConfigFrom; from != nil && (from.Network == c.name || from.Network == c.id) {
				return errdefs.ErrPermissionDenied.WithMessage("network " + c.name + " is the configuration of network " + n.Spec.Name + ", which is in use here")
			}
		}
		return s.engine.pass(w, r.at("/networks/"+c.id))
	case !s.managing():
		return notManager(s.node.Status())
	}
	if n, ok := api.Predefined(c.id); ok {
		return errdefs.ErrPermissionDenied.WithMessage(n.Spec.Name + " is a pre-defined network and cannot be removed")
	}
	a, err := s.ask(r, http.MethodDelete, "/shoal/networks/"+c.id, nil, nil)
	if err != nil {
		return err
	}
	return a.pass(w)
}

// at returns the request with another path, in the client's API version.
func (r *request) at(path string) *request {
	out := *r
	out.Request = r.Clone(r.Context())
	if r.explicit {
		path = "/v" + r.version.String() + path
	}
	out.URL.Path, out.URL.RawPath = path, ""
	return &out
}

// The leader answers the following requests.

func (s *server) clusterNetworkInspect(w http.ResponseWriter, r *request) error {
	verbose, err := r.strictFlag("verbose")
	if err != nil {
		return err
	}
	n, err := networkapi.Get(r.control, r.vars["id"], verbose)
	if err != nil {
		return err
	}
	status, err := networkapi.StatusOf(r.control, n.ID)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, networkWithStatus{n, status})
}

func (s *server) clusterNetworkCreate(w http.ResponseWriter, r *request) error {
	var req network.CreateRequest
	if err := readJSON(w, r.Request, &req); err != nil {
		return err
	}
	id, err := networkapi.Create(r.Context(), r.control, req)
	if err != nil {
		return err
	}
	out := network.CreateResponse{ID: id, Warning: networkapi.NodeLocalWarning(req)}
	if unused := networkapi.UnusedOptions(req); len(unused) > 0 {
		out.Warning = "without effect on overlay networks: option " + strings.Join(unused, ", ")
	}
	return writeJSON(w, http.StatusCreated, out)
}

func (s *server) clusterNetworkPrune(w http.ResponseWriter, r *request) error {
	f, err := r.filters()
	if err != nil {
		return err
	}
	removed, err := networkapi.Prune(r.Context(), r.control, f)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, network.PruneReport{NetworksDeleted: removed})
}
