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
	"net/url"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/clusterapi"
	"shoal/internal/control"
	"shoal/service/admission"
)

// distributionTime limits requests to registries. Clients ask for a digest before they
// create a service and continue without one; an engine that cannot resolve the
// registry's name would delay them for half a minute.
const distributionTime = 5 * time.Second

// defaultBuilder is BuildKit; it is used if the engine does not answer.
const defaultBuilder = "2"

func (s *server) passToEngine(w http.ResponseWriter, r *request) error { return s.engine.pass(w, r) }

// volumeCreate rejects cluster volumes, because engines that do not support them would
// create a local volume.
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

// distribution requests the image's digest from its registry. If that fails, the
// cluster may have one, for an image that was rebuilt on the nodes.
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
		q := url.Values{"image": {imageInPath(r)}}
		if rebuilt, err := s.ask(r, http.MethodGet, "/shoal/rebuilt-image", q, nil); err == nil && rebuilt.status == http.StatusOK {
			return rebuilt.pass(w)
		}
	}
	if err != nil {
		return err
	}
	maps.Copy(w.Header(), a.header)
	return a.pass(w)
}

// rebuiltImage answers in the format of a registry. The list of platforms is empty, so
// that a service is not restricted to the platforms of the nodes that answered.
func (s *server) rebuiltImage(w http.ResponseWriter, r *request) error {
	image, err := r.query("image")
	if err != nil {
		return err
	}
	if r.URL.Query().Has("nodes") { // the command line asks that if no registry has the image
		names, known := admission.ImageNodes(r.Context(), r.control, image)
		return writeJSON(w, http.StatusOK, map[string]any{"Known": known, "Nodes": names})
	}
	id := admission.RebuiltImage(r.Context(), r.control, image)
	if id == "" {
		return errdefs.ErrNotFound.WithMessage("the nodes have no new image " + image)
	}
	return writeJSON(w, http.StatusOK, map[string]any{"Descriptor": map[string]string{"digest": id}, "Platforms": []string{}})
}

// imageInPath returns the image in the path of a request for its digest.
func imageInPath(r *request) string {
	_, path, _ := splitVersion(r.URL.Path)
	return strings.TrimSuffix(strings.TrimPrefix(path, "/distribution/"), "/json")
}

// logIn adds the cluster's registry credentials to a request if the client sent none.
func (s *server) logIn(r *request) {
	if own := r.Header.Get(registry.AuthHeader); own != "" && own != "e30=" {
		return
	}
	if auth := s.node.RegistryAuth(imageInPath(r)); auth != "" {
		r.Request = r.Clone(r.Context()) // the client's own header stays unchanged
		r.Header.Set(registry.AuthHeader, auth)
	}
}

// ping returns what clients need before any other request. It also works without an
// engine.
func (s *server) ping(w http.ResponseWriter, r *request) error {
	builder := defaultBuilder
	if facts, err := s.engine.currentFacts(r.Context()); err == nil && facts.builder != "" {
		builder = facts.builder
	}
	h := w.Header()
	h.Set("Builder-Version", builder)
	h.Set("Swarm", swarmHeader(s.node.Status()))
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

func swarmHeader(st NodeStatus) string {
	switch state := st.shown(); {
	case state != swarm.LocalNodeStateActive:
		return string(state)
	case st.ControlAvailable:
		return "active/manager"
	}
	return "active/worker"
}

// getVersion returns the engine's answer with shoal's API versions.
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

// getInfo returns the engine's answer with the cluster's state. Unknown fields are
// kept. Without an engine, it returns only the cluster's part.
func (s *server) getInfo(w http.ResponseWriter, r *request) error {
	st := s.node.Status()
	info := map[string]json.RawMessage{}
	var warnings []string
	if err := s.engine.getJSON(r.Context(), s.engine.path(r, "/info"), &info); err != nil {
		hostname, _ := os.Hostname() // an answer without a name is better than none
		info = map[string]json.RawMessage{"Name": raw(hostname), "OSType": raw(runtime.GOOS), "NCPU": raw(runtime.NumCPU())}
		warnings = append(warnings, "WARNING: "+err.Error())
	} else {
		_ = json.Unmarshal(info["Warnings"], &warnings) // anything but a list is replaced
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
	if host, port, err := net.SplitHostPort(s.apiAddr); err == nil {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			host = st.NodeAddr
		}
		about["APIAddr"] = "tcp://" + net.JoinHostPort(host, port)
	}
	info["Shoal"] = raw(about)
	return writeJSON(w, http.StatusOK, info)
}

// swarmInfo describes the cluster as a caller may see it. own is nil for one who may see everything.
func (s *server) swarmInfo(st NodeStatus, own *control.Control) (swarm.Info, error) {
	info := swarm.Info{
		NodeID:           st.NodeID,
		NodeAddr:         st.NodeAddr,
		LocalNodeState:   st.shown(),
		ControlAvailable: st.ControlAvailable,
		Error:            st.Err,
		RemoteManagers:   st.RemoteManagers,
	}
	// This includes the lack of a leader, as users look here first.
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
		return info, nil // a manager that is not ready returns what it knows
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

// diagnose is not part of Docker's API.
func (s *server) diagnose(w http.ResponseWriter, r *request) error {
	return writeJSON(w, http.StatusOK, s.doctor.Diagnose(r.Context()))
}
