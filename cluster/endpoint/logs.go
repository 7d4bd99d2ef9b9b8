package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
)

// The endpoints of the log store.
var (
	Logs = declare[LogsParams, None, Stream](Spec{
		Name:          "Logs",
		Summary:       "streams the logs of stacks, services and tasks, merged by time, as one JSON object per line",
		Method:        http.MethodGet,
		Path:          "/shoal/logs",
		Rights:        May(access.Read, access.Services),
		RunsOn:        AnyManager,
		AllowsStale:   true,
		ResponseMedia: "application/x-ndjson",
	})
	NodeLogs = declare[None, Stream, Stream](Spec{
		Name:          "NodeLogs",
		Summary:       "reads the log store of one node for a manager that is not the leader",
		Method:        http.MethodPost,
		Path:          "/shoal/nodes/{id}/logs",
		Rights:        MayAll(access.Read, access.Services),
		RunsOn:        Leader,
		RequestMedia:  "application/json",
		ResponseMedia: "application/octet-stream",
	})
)

// LogsParams are the parameters of Logs.
type LogsParams struct {
	// Names are stacks, services and tasks. The default is all services that the caller may read.
	Names []string `query:"name"`
	// Nodes limits the logs to those of these nodes.
	Nodes []string `query:"node"`
	// Grep is a regular expression that lines must match.
	Grep string `query:"grep"`
	// Tail is the number of matching lines to return from the end of the merged log, or "all".
	Tail string `query:"tail"`
	// Separate returns the log of one name after another, each with its own Tail. It cannot be combined with Follow.
	Separate bool `query:"separate"`
	// Since is a timestamp, or a duration before now.
	Since string `query:"since"`
	// Until is a timestamp, or a duration before now.
	Until string `query:"until"`
	// Follow keeps the response open for new lines.
	Follow bool `query:"follow"`
	// Access returns the HTTP requests to the selected services instead of their output. The parameters below need it.
	// Without it, a Grep that is a request's ID returns that request in addition to the output.
	Access bool `query:"access"`
	// Statuses are status codes such as 404, or classes such as 5xx.
	Statuses []string `query:"status"`
	// Path is the start of the requests' paths.
	Path string `query:"path"`
	// MinDuration is a duration such as 500ms.
	MinDuration string `query:"minDuration"`
	// Slowest is the number of the slowest requests to return from each node. It cannot be combined with Tail or Follow.
	Slowest string `query:"slowest"`
}
