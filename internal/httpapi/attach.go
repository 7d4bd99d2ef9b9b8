package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// Standalone containers can join the cluster's attachable networks. Docker Engine has each of these networks
// under a different name, and creates it shortly after the cluster does. Requests that are forwarded to the
// engine must therefore use the engine's network names.

const (
	// engineNetworkTimeout is how long a request for a container waits until Docker Engine has created a cluster network.
	engineNetworkTimeout = 10 * time.Second
	engineNetworkPoll    = 50 * time.Millisecond
)

// containerCreate translates the names of the cluster's networks in a request to create
// a container.
func (s *server) containerCreate(w http.ResponseWriter, r *request) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil {
		return badJSON(err)
	}
	if s.inCluster() {
		if body, err = s.onNetworks(r, body); err != nil {
			return err
		}
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return s.engine.pass(w, r)
}

// onNetworks returns a container create request body in which the names of cluster networks are replaced with
// Docker Engine's names for them. Fields that do not concern networks stay unchanged.
func (s *server) onNetworks(r *request, body []byte) ([]byte, error) {
	var all, host, networking map[string]json.RawMessage
	var mode container.NetworkMode
	settings := map[string]json.RawMessage{}
	if json.Unmarshal(body, &all) != nil {
		return body, nil // Docker Engine rejects invalid JSON itself.
	}
	_ = json.Unmarshal(all["HostConfig"], &host)
	_ = json.Unmarshal(host["NetworkMode"], &mode)
	_ = json.Unmarshal(all["NetworkingConfig"], &networking)
	_ = json.Unmarshal(networking["EndpointsConfig"], &settings)
	changed, overlay := false, false
	if mode.IsUserDefined() {
		c, err := s.attachableNetwork(r, string(mode))
		if err != nil {
			return nil, err
		}
		if c != nil {
			host["NetworkMode"], changed, overlay = raw(c.engineName), true, c.overlay
		}
	}
	for ref, setting := range settings {
		if !container.NetworkMode(ref).IsUserDefined() {
			continue
		}
		c, err := s.attachableNetwork(r, ref)
		if err != nil {
			return nil, err
		}
		if c != nil {
			delete(settings, ref)
			settings[c.engineName], changed, overlay = withoutNetworkID(setting), true, overlay || c.overlay
		}
	}
	if !changed {
		return body, nil
	}
	// A container that specifies its own DNS servers keeps them, instead of getting the cluster's DNS servers.
	var servers []string
	if _ = json.Unmarshal(host["Dns"], &servers); len(servers) == 0 && len(s.dns) > 0 && overlay {
		if host == nil {
			host = map[string]json.RawMessage{}
		}
		host["Dns"] = raw(s.dns)
	}
	if host != nil {
		all["HostConfig"] = raw(host)
	}
	if networking != nil {
		networking["EndpointsConfig"] = raw(settings)
		all["NetworkingConfig"] = raw(networking)
	}
	return raw(all), nil
}

// attachableNetwork returns an attachable cluster network, and waits until Docker Engine has created it. It
// returns nil for the engine's own networks, and for unknown networks, for which the engine gives the best
// error message.
func (s *server) attachableNetwork(r *request, ref string) (*candidate, error) {
	ctx, cancel := context.WithTimeout(r.Context(), engineNetworkTimeout)
	defer cancel()
	for {
		c, err := s.findNetwork(r, ref, "")
		if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsInvalidArgument(err) {
			// No manager answers: use the networks that this node knows.
			c, err = s.knownNetwork(r, ref)
		}
		if errdefs.IsNotFound(err) || err == nil && !c.cluster {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		if !c.attachable {
			return nil, networkapi.NotAttachable(c.name)
		}
		if c.engineID != "" {
			return &c, nil
		}
		if !notify.Sleep(ctx, engineNetworkPoll) {
			return nil, unavailable("network %s has not been created in this node's Docker Engine yet: see the daemon's log", c.name)
		}
	}
}

// withoutNetworkID removes the NetworkID field from a container's network settings, so that Docker Engine
// looks up the network by name. Clients that copy a container send the cluster's ID for the network, which
// would take precedence over the name.
func withoutNetworkID(settings json.RawMessage) json.RawMessage {
	var fields map[string]json.RawMessage
	if json.Unmarshal(settings, &fields) != nil || fields["NetworkID"] == nil {
		return settings
	}
	delete(fields, "NetworkID")
	return raw(fields)
}
