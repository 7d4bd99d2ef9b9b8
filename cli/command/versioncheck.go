package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// aboutDaemon matches the paths that work with every release, so that a user can find out what a node runs.
var aboutDaemon = lazyregexp.New(`^(/v[\d.]+)?/(_ping|version|info)$`)

// versionCheck is a transport that refuses daemons and leaders from before release.OldestPeer. It needs no request of its
// own: each response has the daemon's version in a Server header, and a forwarded response also has the leader's.
type versionCheck struct {
	next http.RoundTripper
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
	if version == "" || hadEffect || aboutDaemon().MatchString(r.URL.Path) {
		return response, nil
	}
	return refuseVersion(r, version, response.Body)
}

// tooOldVersion returns a version in the headers of a response that is too old, or "".
func tooOldVersion(header http.Header) string {
	for _, server := range header.Values("Server") {
		version, _, _ := strings.Cut(strings.TrimPrefix(server, "Docker/"), " ")
		if release.IsTooOld(version) {
			return release.Name(version)
		}
	}
	return ""
}

// refuseVersion closes a body that is not needed, and returns the refusal. That is a response, because callers take the
// error of a transport for a lost connection, and retry.
func refuseVersion(r *http.Request, version string, unused io.Closer) (*http.Response, error) {
	if unused != nil {
		_ = unused.Close()
	}
	body, err := json.Marshal(api.ErrorResponse{Message: fmt.Sprintf(
		"the daemon or its leader runs shoal %s, and this client needs %s or later: upgrade all nodes to %[2]s first, with the client of %[2]s",
		version, release.OldestPeer)})
	if err != nil {
		return nil, err
	}
	return &http.Response{
		Status:        "400 Bad Request",
		StatusCode:    http.StatusBadRequest,
		Header:        http.Header{"Content-Type": {"application/json"}},
		Body:          io.NopCloser(bytes.NewReader(body)),
		ContentLength: int64(len(body)),
		Request:       r,
	}, nil
}
