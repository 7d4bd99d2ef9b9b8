package command

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// aboutDaemon matches the paths that work with every release, so that a user can find out what a node runs.
var aboutDaemon = lazyregexp.New(`^(/v[\d.]+)?/(_ping|version|info)$`)

// versionCheck is a transport that refuses daemons and leaders from before release.OldestPeer, and explains why a request
// fails on a node that is not upgraded yet. Each response has the daemon's version in a Server header, and a forwarded
// response also has the leader's.
type versionCheck struct {
	next http.RoundTripper
	// cluster is asked for the name of an old node.
	cluster *client.Client
	// tooOld is the version in the latest response if that version is too old, and "" otherwise.
	tooOld atomic.Value
}

// RoundTrip implements http.RoundTripper. Reads are always sent, so that a command that keeps running notices an upgrade.
func (c *versionCheck) RoundTrip(r *http.Request) (*http.Response, error) {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if version, _ := c.tooOld.Load().(string); version != "" && !isRead {
		return refuseVersion(r, version, r.Body)
	}
	response, err := c.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	version := tooOldVersion(response.Header)
	c.tooOld.Store(version)
	// If a command begins with a change, and the change has succeeded, an error would be untrue.
	hadEffect := !isRead && response.StatusCode < http.StatusBadRequest
	switch {
	case hadEffect || aboutDaemon().MatchString(r.URL.Path):
		return response, nil
	case version != "":
		return refuseVersion(r, version, response.Body)
	}
	return c.explainOldNode(r, response)
}

// explainOldNode replaces the response of an older node that does not have an endpoint, a field or a setting of shoal's own
// API. The new response is an errdefs.ErrNotImplemented.
func (c *versionCheck) explainOldNode(r *http.Request, response *http.Response) (*http.Response, error) {
	versions := serverVersions(response.Header)
	isSetting := strings.HasSuffix(r.URL.Path, "/swarm/update")
	isOwnAPI := isSetting || strings.HasPrefix(r.URL.Path, "/shoal/")
	if response.StatusCode < http.StatusBadRequest || !isOwnAPI || len(versions) == 0 {
		return response, nil
	}
	version, isForwarded := versions[len(versions)-1], len(versions) > 1
	if !release.IsOlder(version, release.Number) {
		return response, nil
	}
	body, err := bounded.Read("the daemon's error", response.Body, api.MaxBody)
	_ = response.Body.Close()
	if err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	var refusal api.ErrorResponse
	_ = json.Unmarshal(body, &refusal) // Any other body is passed on unchanged.
	isUnknownPath := refusal.Code == api.ReasonUnknownEndpoint || isForwarded && refusal.Code == api.ReasonConnectionNotAllowed
	isUnknownField := response.StatusCode == http.StatusNotImplemented && strings.HasPrefix(refusal.Message, "field ")
	isUnknownSetting := isSetting && strings.Contains(refusal.Message, api.WireGuardLabel)
	if !isUnknownPath && !isUnknownField && !isUnknownSetting {
		return response, nil
	}
	return errorResponse(r, http.StatusNotImplemented, fmt.Sprintf(
		`this command needs shoal %s, but %s still runs %s: upgrade the cluster with "shoal swarm upgrade"`,
		release.Number, c.describeNode(r.Context(), isForwarded), version))
}

// describeNode names the leader or the daemon's own node, as far as the user may read that.
func (c *versionCheck) describeNode(ctx context.Context, isLeader bool) string {
	if !isLeader {
		info, err := client.GetDocker[struct{ Name string }](ctx, c.cluster, "/info")
		if err != nil {
			return "the daemon"
		}
		return "node " + info.Name
	}
	nodes, _ := client.GetDocker[[]swarm.Node](ctx, c.cluster, "/nodes") // Without a name, the message is still true.
	for _, n := range nodes {
		if n.ManagerStatus != nil && n.ManagerStatus.Leader {
			return "node " + n.Description.Hostname
		}
	}
	return "the leader"
}

// serverVersions returns the version of the daemon that has sent a response, followed by that of the leader if the daemon
// has forwarded the request.
func serverVersions(header http.Header) (versions []string) {
	for _, server := range header.Values("Server") {
		version, _, _ := strings.Cut(strings.TrimPrefix(server, "Docker/"), " ")
		versions = append(versions, version)
	}
	return versions
}

// tooOldVersion returns a version in the headers of a response that is too old, or "".
func tooOldVersion(header http.Header) string {
	for _, version := range serverVersions(header) {
		if release.IsTooOld(version) {
			return release.Name(version)
		}
	}
	return ""
}

// refuseVersion closes a body that is not needed, and returns the refusal.
func refuseVersion(r *http.Request, version string, unused io.Closer) (*http.Response, error) {
	if unused != nil {
		_ = unused.Close()
	}
	return errorResponse(r, http.StatusBadRequest, fmt.Sprintf(
		"the daemon or its leader runs shoal %s, and this client needs %s or later: upgrade all nodes to %[2]s first, with the client of %[2]s",
		version, release.OldestPeer))
}

// errorResponse returns an error as a response, because callers take the error of a transport for a lost connection, and retry.
func errorResponse(r *http.Request, status int, message string) (*http.Response, error) {
	body, err := json.Marshal(api.ErrorResponse{Message: message})
	if err != nil {
		return nil, err
	}
	return &http.Response{
		Status:        fmt.Sprint(status, " ", http.StatusText(status)),
		StatusCode:    status,
		Header:        http.Header{"Content-Type": {"application/json"}},
		Body:          io.NopCloser(bytes.NewReader(body)),
		ContentLength: int64(len(body)),
		Request:       r,
	}, nil
}
