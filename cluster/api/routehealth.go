package api

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"
)

// RouteProbe is the result of a node's check of the ports to which the reverse proxy routes a task's requests.
// A port that the node cannot check is in neither Open nor Closed.
type RouteProbe struct {
	// Digest is the RouteDigest of the labels that the node has checked. Routes can change while a task runs.
	Digest string   `json:",omitempty"`
	Open   []uint16 `json:",omitempty"`
	// Closed lists the ports that refuse connections. It has ExposedPort if a route names no port, and the
	// image does not expose exactly one.
	Closed []uint16 `json:",omitempty"`
	// Others lists the other TCP ports on which the task listens, and Loopback the ports of Closed on which it
	// listens only on a loopback address. Both are set only if a port is closed.
	Others   []uint16 `json:",omitempty"`
	Loopback []uint16 `json:",omitempty"`
	// Overdue is set when the task has had enough time to open the closed ports.
	Overdue bool `json:",omitempty"`
}

// Equal reports whether two probe results are the same.
func (p *RouteProbe) Equal(o *RouteProbe) bool {
	if p == nil || o == nil {
		return p == o
	}
	ports := slices.Equal(p.Open, o.Open) && slices.Equal(p.Closed, o.Closed)
	return ports && slices.Equal(p.Others, o.Others) && slices.Equal(p.Loopback, o.Loopback) && p.Digest == o.Digest && p.Overdue == o.Overdue
}

// RouteDigest returns a short hash of the labels that HTTPLabels has returned, or "" if there are none.
func RouteDigest(httpLabels map[string]string) string {
	if len(httpLabels) == 0 {
		return ""
	}
	h := fnv.New32a()
	for _, label := range slices.Sorted(maps.Keys(httpLabels)) {
		fmt.Fprintf(h, "%s=%s", stableQuote(label), stableQuote(httpLabels[label]))
	}
	return fmt.Sprintf("%08x", h.Sum32())
}

// RouteChange marks a service whose routes have other ports than before. The orchestrator runs an update for
// such a change even if no task is replaced, and removes the mark when the update has completed.
type RouteChange struct {
	// FormerPort is the only port that the routes had before, which may be ExposedPort. The reverse proxy
	// uses it for tasks that refuse connections on the new port. It is nil if there were or are several ports.
	FormerPort *uint16 `json:",omitempty"`
}

// RouteErrors records that routes of a service answer most requests with a 5xx status. The leader stores it
// when this begins, and removes it when the routes have recovered.
type RouteErrors struct {
	Routes []string // Routes has the names of the failing routes.
	Since  time.Time
	// Requests and Errors are the counts of the minute before Since.
	Requests, Errors uint64
	// Blame is set if the new tasks of an update fail requests that the old tasks have served.
	Blame *RouteBlame `json:",omitempty"`
}

// RouteBlame attributes the errors of a route to the new tasks of an update.
type RouteBlame struct {
	// Rollout is the ID of the update.
	Rollout string    `json:",omitempty"`
	Update  time.Time // Update is only in stored data.
	Task    string    // Task is the ID of the new task with the most errors.
	Since   time.Time
	// Final is set when the errors have lasted long enough to fail the update. Until then, the update waits.
	Final bool `json:",omitempty"`
}

// RouteStatus says why the routes of a service do not serve.
type RouteStatus struct {
	Reason  Reason
	Message string
}

// RouteQuestion asks a node about the requests that its reverse proxy has answered in the last minute. The answer
// covers the listed services, and all routes that had errors.
type RouteQuestion struct {
	Services []string `json:",omitempty"` // Services has service IDs.
}

// RouteTraffic counts the recent responses of one route on one node.
type RouteTraffic struct {
	Service, Route string // Service is the ID of the service, and Route is the name of the route.
	Responses
	// Tasks has the responses of each task, by task ID. It is set only for the services that the question lists.
	Tasks map[string]Responses `json:",omitempty"`
}

// Responses counts the responses of the last minute, and of its last few seconds.
type Responses struct {
	Minute, Latest ResponseCounts
	// SinceError is the time since the last error. It is 0 if Minute has no errors, or if the node does not report it.
	SinceError time.Duration `json:",omitempty"`
	// SinceOutage is the time since a success has ended a series of errors. It is 0 if there was an error afterwards.
	SinceOutage time.Duration `json:",omitempty"`
}

// ResponseCounts counts HTTP responses.
type ResponseCounts struct {
	Requests uint64 `json:",omitempty"`
	Errors   uint64 `json:",omitempty"` // Errors counts the responses with a 5xx status.
	// Unavailable counts the errors with status 502, 503 or 504, with which many programs answer while they start.
	Unavailable uint64 `json:",omitempty"`
	// Regressions counts the errors for URLs that the route has served successfully before.
	Regressions uint64 `json:",omitempty"`
}
