package endpoint

import (
	"net/http"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
)

// Forecasts is the endpoint that answers what would happen if a server died.
var Forecasts = declare[ForecastParams, None, []Forecast](Spec{
	Name:    "Forecasts",
	Summary: "predicts for each stack what the loss of its most important node would do",
	Method:  http.MethodGet,
	Path:    "/shoal/forecasts",
	Rights:  May(access.Read, access.Services),
	RunsOn:  Leader,
})

// ForecastParams are the parameters of Forecasts.
type ForecastParams struct {
	// Stack is the name of a stack. Empty means all stacks other than previews, and all services without a stack.
	Stack string `query:"stack"`
}

// Forecast says what would happen to a stack if the node that it depends on most were lost now.
type Forecast struct {
	// Name is the name of the stack, or of a service without a stack.
	Name string
	// Node is the name of the worst node to lose. It is empty if the leader had no time to check any node.
	Node string
	// Level is LevelWarn if the stack would be down for more than a minute, or would not get all its replicas back.
	Level Level
	// Text is the forecast in one sentence. Advice is the change that would help most, if there is one.
	Text   string
	Advice string `json:",omitempty"`
	// Down has the names of the services that would have no running task for the longest time.
	Down []string `json:",omitempty"`
	// Downtime is the time until their new containers start. It is zero if StaysDown is true.
	Downtime time.Duration `json:",omitempty"`
	// StaysDown is true if these services would be down until the node returns or a user acts.
	StaysDown bool `json:",omitempty"`
	// MissingReplicas counts the tasks that would not be replaced.
	MissingReplicas int `json:",omitempty"`
	// LosesQuorum is true if the remaining managers could not elect a leader.
	LosesQuorum bool       `json:",omitempty"`
	Losses      []DataLoss `json:",omitempty"`
	// Unchecked counts the nodes that could be worse to lose, but that the leader had no time to check.
	Unchecked int `json:",omitempty"`
}

// DataLoss describes data that would be lost with a node.
type DataLoss struct {
	// Data names the data, as in "volume shop_uploads".
	Data string
	// All is true if no other node has the data. Writes is the longest span that a volume replica, or else a continuous backup, would lose.
	All    bool          `json:",omitempty"`
	Writes time.Duration `json:",omitempty"`
}
