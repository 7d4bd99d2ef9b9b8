package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// Clients see a single list of networks that contains both the cluster's networks and the networks that exist
// only in the local Docker engine.

// engineNetworks returns the local Docker engine's networks, both decoded and as the raw JSON that the engine sent.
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
	ofCluster, err := s.clusterNetworks(r, f)
	if err != nil {
		return err
	}
	list := []any{}
	for _, n := range ofCluster {
		list = append(list, n)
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
		if !ours[n.Labels[labelNetwork]] && !s.listedByManagers(n) {
			list = append(list, raws[i])
		}
	}
	return writeJSON(w, http.StatusOK, list)
}

// listedByManagers reports whether the managers' list decides if clients see an engine network. The engine keeps the
// network that backs a removed cluster network until its last container has stopped. Clients must not take that
// leftover for a local network.
func (s *server) listedByManagers(n engineNetwork) bool {
	return n.Labels[labelNetwork] != "" && s.managing() && n.Labels[labelCluster] == s.node.Status().ClusterID
}

// clusterNetworks returns the cluster's networks. On a worker, it returns only the networks that the worker
// knows about.
func (s *server) clusterNetworks(r *request, f filters.Args) ([]network.Summary, error) {
	if s.usesOwnNetworks(r) {
		return networkapi.ListNetworks(s.node.Networks(), f, func(*api.Network) bool { return true })
	}
	return askCluster(s, r, endpoint.Networks, networkFilter(f))
}

// usesOwnNetworks reports whether a request is answered from the networks that this node knows, instead of by the
// managers. Only the managers hide the networks of other stacks, so a limited caller needs them even while this node starts.
func (s *server) usesOwnNetworks(r *request) bool {
	return !s.managing() && !callerOf(r.Context()).limited()
}

func networkFilter(f filters.Args) feature.Query[endpoint.NetworkFilter] {
	return feature.Query[endpoint.NetworkFilter]{Params: endpoint.NetworkFilter{Filters: f}}
}

// findNetwork finds the network that a client refers to.
func (s *server) findNetwork(r *request, ref, scope string) (candidate, error) {
	// If the client specifies no scope, a predefined network name refers to the local engine's network.
	if n, ok := api.Predefined(ref); ok && (scope == scopeSwarm || ref == n.ID && scope == "") {
		return candidate{id: n.ID, name: n.Spec.Name, cluster: true}, nil
	}
	known := s.node.Networks()
	if !s.usesOwnNetworks(r) {
		list, err := askCluster(s, r, endpoint.Networks, networkFilter(filters.Args{}))
		if err != nil {
			return candidate{}, err
		}
		// The network list from the managers does not include a network's previous IPv6 subnet (FormerIPv6),
		// so take that subnet from this node's state.
		formerIPv6 := map[string]netip.Prefix{}
		for _, n := range known {
			formerIPv6[n.ID] = n.FormerIPv6
		}
		known = nil
		for _, n := range list {
			o := &api.Network{Meta: api.Meta{ID: n.ID}, FormerIPv6: formerIPv6[n.ID]}
			o.Spec.Name, o.Spec.Attachable = n.Name, n.Attachable
			o.Spec.DriverConfiguration = &swarm.Driver{Name: n.Driver}
			known = append(known, o)
		}
	}
	local, _, err := s.engineNetworks(r.Context(), filters.Args{})
	if err != nil && scope != scopeSwarm {
		return candidate{}, err
	}
	exists := map[string]bool{}
	for _, n := range known {
		exists[n.ID] = true
	}
	local = slices.DeleteFunc(local, func(n engineNetwork) bool { return !exists[n.Labels[labelNetwork]] && s.listedByManagers(n) })
	return pick(ref, scope, candidates(local, known))
}

// knownNetwork finds the network that a client refers to, like findNetwork, but without asking the managers.
func (s *server) knownNetwork(r *request, ref string) (candidate, error) {
	local, _, err := s.engineNetworks(r.Context(), filters.Args{})
	if err != nil {
		return candidate{}, err
	}
	return pick(ref, "", candidates(local, s.node.Networks()))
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
	var out endpoint.NetworkWithStatus
	if n, ok := api.Predefined(c.id); ok {
		return writeJSON(w, http.StatusOK, networkapi.PredefinedResource(n))
	}
	if !s.usesOwnNetworks(r) {
		params := endpoint.NetworkParams{Verbose: r.URL.Query().Get("verbose")}
		out, err = askCluster(s, r, endpoint.Network, feature.Query[endpoint.NetworkParams]{Ref: c.id, Params: params})
		if err != nil {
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
		// As in Docker, Containers lists only the containers on this machine, and is null if there are none.
		// (In Docker, the engine does not have the network at all in that case.)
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

// optionalIPv6 is the first API version whose clients distinguish between "IPv6 disabled" and "use the default".
var optionalIPv6 = version{1, 46}

func (s *server) networkCreate(w http.ResponseWriter, r *request) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil {
		return badJSON(err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	var req network.CreateRequest
	if json.Unmarshal(body, &req) != nil {
		return s.engine.pass(w, r) // Let the Docker engine reject the invalid JSON.
	}
	if r.version.less(optionalIPv6) && req.EnableIPv6 != nil && !*req.EnableIPv6 {
		req.EnableIPv6 = nil // Older clients always send false, so treat it as unset.
	}
	if !networkapi.ClusterNetwork(req) {
		for _, n := range s.node.Networks() {
			if n.Spec.Name == req.Name {
				return networkNameTaken(req.Name)
			}
		}
		return s.engine.pass(w, r)
	}
	if !s.managing() {
		return notManager(s.node.Status())
	}
	if err := s.checkNetworkName(r.Context(), req.Name); err != nil {
		return err
	}
	created, err := askCluster(s, r, endpoint.CreateNetwork, feature.Body[network.CreateRequest]{Body: req})
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, created)
}

// checkNetworkName fails if a new network of the cluster would have the name of one of the engine's own networks.
func (s *server) checkNetworkName(ctx context.Context, name string) error {
	// Ignore errors, because an unavailable Docker engine must not prevent the creation of a cluster network.
	local, _, _ := s.engineNetworks(ctx, filters.Args{})
	for _, n := range local {
		if _, part := n.Labels[labelNetwork]; n.Name == name && !part && !isPredefined(name) {
			return networkNameTaken(name)
		}
	}
	return nil
}

func networkNameTaken(name string) error {
	return errdefs.ErrAlreadyExists.WithMessage("network with name " + name + " already exists")
}

// isPredefined reports whether a name is that of a network that every Docker engine has. A request to create
// such a network gets a different error than for a duplicate name.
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
				return errdefs.ErrPermissionDenied.WithMessage("network " + c.name + " is the configuration of network " + n.Spec.Name +
					", which is in use on this node")
			}
		}
		return s.engine.pass(w, r.at("/networks/"+c.id))
	case !s.managing():
		return notManager(s.node.Status())
	}
	if n, ok := api.Predefined(c.id); ok {
		return errdefs.ErrPermissionDenied.WithMessage(n.Spec.Name + " is a pre-defined network and cannot be removed")
	}
	_, err = askCluster(s, r, endpoint.RemoveNetwork, feature.Path{Ref: c.id})
	return done(w, err)
}

// at returns a copy of the request with a different path. The copy keeps the client's API version.
func (r *request) at(path string) *request {
	out := *r
	out.Request = r.Clone(r.Context())
	if r.explicit {
		path = "/v" + r.version.String() + path
	}
	out.URL.Path, out.URL.RawPath = path, ""
	return &out
}
