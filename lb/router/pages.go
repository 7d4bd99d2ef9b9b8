package router

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file writes the proxy's own error responses. Anyone can provoke them, so they name no service, task or product. The
// access log has the cause.

// notice is what a client is told instead of a task's response.
type notice struct {
	status  int
	title   string // The default is the status text.
	message string
	// page, if set, replaces the default page for browsers.
	page []byte
	// requestID is shown on the default page, so that a visitor can report it.
	requestID string
}

// defaultPage has the title, the message and the status code.
const defaultPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>%[1]s</title>
<style>
body { font: 1.1rem/1.5 system-ui, sans-serif; max-width: 32rem; margin: 20vh auto 0; padding: 0 1.5rem }
h1 { font-size: 1.75rem; line-height: 1.2 }
p { white-space: pre-line; overflow-wrap: anywhere }
small { opacity: .65 }
</style>
<h1>%[1]s</h1>
<p>%[2]s</p>
<small>HTTP status %[3]d%[4]s</small>
</html>
`

// write sends the notice as a page to browsers, and as one line of text to other clients.
func (n notice) write(w http.ResponseWriter, r *http.Request) {
	contentType, body := "text/html; charset=utf-8", n.page
	switch {
	case !acceptsHTML(r):
		contentType, body = "text/plain; charset=utf-8", fmt.Appendf(nil, "%d: %s\n", n.status, n.message)
	case body == nil:
		id := ""
		if n.requestID != "" {
			id = "<br>Request ID " + html.EscapeString(n.requestID)
		}
		body = fmt.Appendf(nil, defaultPage, cmp.Or(n.title, http.StatusText(n.status)), html.EscapeString(n.message), n.status, id)
	}
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(n.status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // The client may have disconnected.
	}
}

// refuse answers a request that the client must change. The message is for the client.
func (x *exchange) refuse(status int, message string) {
	x.problem = fmt.Sprintf("%d: %s", status, message)
	notice{status: status, message: message}.write(x, x.r)
}

// fail answers a request that the site cannot serve, with a status from 502 to 504. Only the access log gets the problem.
func (x *exchange) fail(status int, problem string) {
	x.problem = fmt.Sprintf("%d: %s", status, problem)
	n := notice{status: status, title: "Temporarily unavailable", message: "This site cannot answer right now. Please try again in a moment."}
	if x.id != nil {
		n.requestID = x.id.String()
	}
	if x.target != nil && x.target.pool != nil {
		n.page = x.target.pool.now.Load().pages.Error
	}
	n.write(x, x.r)
}

// answersForMaintenance answers a request if the service is in maintenance mode, and the client is not let through.
func (m *members) answersForMaintenance(x *exchange) bool {
	mode := m.maintenance
	if mode == nil || slices.ContainsFunc(mode.Allow, func(p netip.Prefix) bool { return p.Contains(x.client.addr) }) {
		return false
	}
	n := notice{status: http.StatusServiceUnavailable, title: "Down for maintenance"}
	n.message = cmp.Or(mode.Message, "This site is being updated, and will be back shortly.")
	if own := m.pages.Maintenance; own != nil {
		n.page = bytes.ReplaceAll(own, []byte("{{message}}"), []byte(html.EscapeString(n.message)))
	}
	x.problem, x.isInMaintenance = "503: service "+x.target.service+" is in maintenance mode.", true
	x.Header().Set("Retry-After", strconv.Itoa(cmp.Or(mode.RetryAfter, api.DefaultRetryAfter)))
	n.write(x, x.r)
	return true
}
