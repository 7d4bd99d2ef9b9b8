package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// distributionTime is the timeout for digest lookups in registries. Clients look up an image's digest before
// they create a service, and continue without it if the lookup fails. A Docker engine that cannot resolve the
// registry's name would otherwise delay them for half a minute.
const distributionTime = 5 * time.Second

// defaultBuilder is the builder version of BuildKit. It is reported to clients if the Docker engine does not respond.
const defaultBuilder = "2"

func (s *server) passToEngine(w http.ResponseWriter, r *request) error { return s.engine.pass(w, r) }

// volumeCreate rejects requests for cluster volumes, because Docker engines that do not support them would
// create a local volume instead.
func (s *server) volumeCreate(w http.ResponseWriter, r *request) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil {
		return badJSON(err)
	}
	var wanted struct{ ClusterVolumeSpec json.RawMessage }
	if json.Unmarshal(body, &wanted) == nil && len(wanted.ClusterVolumeSpec) > 0 && string(wanted.ClusterVolumeSpec) != "null" {
		return s.refuse("cluster volumes are")(w, r)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return s.engine.pass(w, r)
}

// distribution looks up an image's digest in its registry. If that fails, it asks the cluster, which may know
// a digest for an image that was rebuilt on the nodes.
func (s *server) distribution(w http.ResponseWriter, r *request) error {
	asked := r.Request
	ctx, cancel := context.WithTimeoutCause(r.Context(), s.registryTime,
		unavailable("the registry did not answer the Docker engine within %s", s.registryTime))
	defer cancel()
	r.Request = r.WithContext(ctx)
	s.logIn(r)
	a := &answer{header: http.Header{}}
	err := s.askRegistry(a, r)
	if (err != nil || a.failed()) && s.managing() {
		r.Request = asked
		in := feature.Query[endpoint.RebuiltImageParams]{Params: endpoint.RebuiltImageParams{Image: imageInPath(r)}}
		if rebuilt, err := askCluster(s, r, endpoint.RebuiltImage, in); err == nil {
			return writeJSON(w, http.StatusOK, rebuilt)
		}
	}
	if err != nil {
		return err
	}
	maps.Copy(w.Header(), a.header)
	return a.pass(w)
}

// imageInPath returns the image name from the URL path of a digest lookup request.
func imageInPath(r *request) string {
	_, path, _ := splitVersion(r.URL.Path)
	return strings.TrimSuffix(strings.TrimPrefix(path, "/distribution/"), "/json")
}

// logIn adds the cluster's registry credentials to a request if the client sent no credentials.
func (s *server) logIn(r *request) {
	if own := r.Header.Get(registry.AuthHeader); own != "" && own != "e30=" {
		return
	}
	if auth := s.node.RegistryAuth(imageInPath(r)); auth != "" {
		r.Request = r.Clone(r.Context()) // Clone the request so that the client's original headers stay unchanged.
		r.Header.Set(registry.AuthHeader, auth)
	}
}

// ping serves /_ping, which returns the information that clients need before any other request. It works even
// if the Docker engine is unavailable.
func (s *server) ping(w http.ResponseWriter, r *request) error {
	builder := defaultBuilder
	if facts, err := s.engine.currentFacts(r.Context()); err == nil && facts.builder != "" {
		builder = facts.builder
	}
	h := w.Header()
	h.Set("Builder-Version", builder)
	st := s.node.Status()
	h.Set("Swarm", swarmHeader(st))
	if callerOf(r.Context()).way == onSocket {
		setMembershipHeaders(h, st)
	}
	h.Set("Cache-Control", "no-cache, no-store, must-revalidate")
	h.Set("Pragma", "no-cache")
	h.Set("Content-Type", "text/plain; charset=utf-8")
	if r.Method == http.MethodHead {
		h.Set("Content-Length", "0")
		return nil
	}
	_, err := io.WriteString(w, "OK")
	return err
}

func setMembershipHeaders(h http.Header, st NodeStatus) {
	if st.ControlAvailable && st.State != swarm.LocalNodeStateError {
		h.Set(api.ManagerOfHeader, st.ClusterID)
	}
	if !st.JoinedAt.IsZero() {
		h.Set(api.JoinedAtHeader, st.JoinedAt.Format(time.RFC3339Nano))
	}
}

func swarmHeader(st NodeStatus) string {
	switch state := st.shown(); {
	case state != swarm.LocalNodeStateActive:
		return string(state)
	case st.ControlAvailable:
		return "active/manager"
	}
	return "active/worker"
}

// getVersion returns the Docker engine's version information, with the API versions replaced by those that
// shoal supports.
func (s *server) getVersion(w http.ResponseWriter, r *request) error {
	var v types.Version
	if err := s.engine.getJSON(r.Context(), "/version", &v); err != nil {
		v = types.Version{
			Version: s.build.Version, GitCommit: s.build.Commit, BuildTime: s.build.Time,
			Os: runtime.GOOS, Arch: runtime.GOARCH, GoVersion: runtime.Version(),
		}
	}
	v.APIVersion, v.MinAPIVersion = maxVersion.String(), minVersion.String()
	for i := range v.Components {
		if d := v.Components[i].Details; v.Components[i].Name == "Engine" && d != nil {
			d["ApiVersion"], d["MinAPIVersion"] = v.APIVersion, v.MinAPIVersion
		}
	}
	details := map[string]string{"GoVersion": runtime.Version(), "DataPlane": s.node.Status().DataPlane}
	if s.build.Commit != "" {
		details["GitCommit"], details["BuildTime"] = s.build.Commit, s.build.Time
	}
	v.Components = append(v.Components, types.ComponentVersion{Name: "shoal", Version: s.build.Version, Details: details})
	return writeJSON(w, http.StatusOK, v)
}

// startTime is how long a node counts as starting. Each request waits only for a part of it; see awaitStart.
const startTime = 20 * time.Second

// statusAfterStart returns the node's status, and first waits for a node that has just started: scripts for
// Docker Swarm expect the state "active" as soon as the daemon answers. A node that has been pending for longer
// has lost its managers, and must report that at once.
func (s *server) statusAfterStart(ctx context.Context) NodeStatus {
	st := s.node.Status()
	if st.shown() != swarm.LocalNodeStatePending || time.Since(st.StartedAt) > startTime {
		return st
	}
	s.awaitStart(ctx)
	return s.node.Status()
}

// getInfo returns the Docker engine's system information plus the cluster's state. Unknown fields from the
// engine are preserved. If the engine is unavailable, getInfo returns only the cluster's part.
func (s *server) getInfo(w http.ResponseWriter, r *request) error {
	st := s.statusAfterStart(r.Context())
	info := map[string]json.RawMessage{}
	var warnings []string
	if err := s.engine.getJSON(r.Context(), s.engine.path(r, "/info"), &info); err != nil {
		hostname, _ := os.Hostname() // The error is ignored, because a response without a hostname is better than no response.
		info = map[string]json.RawMessage{"Name": raw(hostname), "OSType": raw(runtime.GOOS), "NCPU": raw(runtime.NumCPU())}
		warnings = append(warnings, "WARNING: "+err.Error())
	} else {
		_ = json.Unmarshal(info["Warnings"], &warnings) // If the engine's Warnings field is not a list, it is replaced.
	}
	section, err := s.swarmInfo(st, r.own)
	if err != nil {
		return err
	}
	if section.Managers == 2 {
		warnings = append(warnings, "WARNING: Running Swarm in a two-manager configuration. This configuration provides\n"+
			"         no fault tolerance, and poses a high risk to lose control over the cluster.")
	}
	info["Swarm"], info["Warnings"] = raw(section), raw(warnings)
	about := map[string]string{"Version": s.build.Version, "DataPlane": st.DataPlane}
	if host, port, err := net.SplitHostPort(st.APIAddr); err == nil {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			host = st.NodeAddr
		}
		about["APIAddr"] = "tcp://" + net.JoinHostPort(host, port)
	}
	if c := s.node.Replica(); c != nil && section.Cluster != nil {
		if cl := c.View().Cluster(); cl != nil {
			about["DefaultIPv6"] = strconv.FormatBool(cl.IPv6Pool.IsValid())
		}
	}
	info["Shoal"] = raw(about)
	return writeJSON(w, http.StatusOK, info)
}

// swarmInfo returns the Swarm section of "docker info", limited to the data that the caller is allowed to
// see. The parameter "own" reads the cluster state with the caller's permissions. It is nil for a caller who
// may see everything.
func (s *server) swarmInfo(st NodeStatus, own *control.Control) (swarm.Info, error) {
	info := swarm.Info{
		NodeID:           st.NodeID,
		NodeAddr:         st.NodeAddr,
		LocalNodeState:   st.shown(),
		ControlAvailable: st.ControlAvailable,
		Error:            st.Err,
		RemoteManagers:   st.RemoteManagers,
	}
	// If the cluster has no leader, report that in the Error field of "docker info", because users check that
	// output first.
	c := s.node.Replica()
	if c == nil || st.State != swarm.LocalNodeStateActive {
		return info, nil
	}
	if info.Error == "" && s.node.Control() == nil && s.node.Forward() == nil {
		info.Error = errNoLeader.Error()
	}
	if own != nil {
		c = own
	}
	cluster, err := clusterapi.Swarm(c)
	if err != nil {
		return info, nil // A manager that is not ready yet returns the information that it has.
	}
	info.Cluster = &cluster.ClusterInfo
	nodes, err := clusterapi.Nodes(c, filters.NewArgs())
	if err != nil {
		return info, fmt.Errorf("count nodes: %w", err)
	}
	info.Nodes = len(nodes)
	for _, n := range nodes {
		if strings.EqualFold(string(n.Spec.Role), string(swarm.NodeRoleManager)) {
			info.Managers++
		}
	}
	return info, nil
}

func raw(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		return json.RawMessage("null")
	}
	return b
}
