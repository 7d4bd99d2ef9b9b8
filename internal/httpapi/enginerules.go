package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/service/control"
)

// enginePermission returns the permission that a caller needs to send a request to the local Docker Engine. Only
// requests that are known to change nothing and to reveal no secrets count as reads. Any other request can
// give the caller root access to the node.
func enginePermission(method, path string) (access.Verb, access.Kind) {
	part := strings.Split(strings.Trim(path, "/"), "/")
	last := part[len(part)-1]
	reads := method == http.MethodGet || method == http.MethodHead
	switch {
	case reads && len(part) == 1 && slices.Contains([]string{"_ping", "version", "info", "events"}, last),
		reads && part[0] == "distribution",
		method == http.MethodPost && path == "/auth": // POST /auth only asks a registry to check credentials.
		return access.Read, access.Cluster
	case reads && slices.Contains([]string{"containers", "images"}, part[0]) && slices.Contains([]string{"json", "top", "logs", "stats", "changes", "history", "search", "attestations"}, last),
		reads && slices.Contains([]string{"volumes", "networks", "plugins"}, part[0]),
		reads && part[0] == "exec" && last == "json",
		reads && path == "/system/df":
		return access.Read, access.Engine
	// Other reads, such as of a container's files, need the exec permission.
	case reads, last == "exec", part[0] == "exec", last == "attach":
		return access.Exec, access.Engine
	case method == http.MethodDelete:
		return access.Remove, access.Engine
	case last == "create":
		return access.Create, access.Engine
	}
	return access.Update, access.Engine
}

// engineRule returns the access check for a request to the local Docker Engine. Every request that is
// forwarded to the engine must pass this check, so that no request bypasses access control.
func (r *request) engineRule() control.AccessCheck {
	_, path, _ := splitVersion(r.URL.Path)
	verb, kind := enginePermission(r.Method, path)
	return func(now *control.Control) error { return now.MayAnywhere(verb, kind) }
}
