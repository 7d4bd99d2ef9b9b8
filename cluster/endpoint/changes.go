package endpoint

import (
	"net/http"
	"time"
)

// AwaitChange lets a client wait for a change of the cluster state, instead of reading the state on a timer.
var AwaitChange = declare[ChangeParams, None, StateIndex](Spec{
	Name:    "AwaitChange",
	Summary: "waits until the cluster state has changed, and returns the index of the state",
	Method:  http.MethodGet,
	Path:    "/shoal/changes",
	Rights:  Rights{Rule: Authenticated},
	RunsOn:  Leader,
})

// MaxChangeWait is the longest time for which AwaitChange delays its response.
const MaxChangeWait = 10 * time.Second

// ChangeParams are the parameters of AwaitChange.
type ChangeParams struct {
	// After is the index of an earlier response. The response is delayed while the state has this index.
	After string `query:"after"`
	// Within limits the delay to a duration such as 500ms. The default and the maximum is ten seconds.
	Within string `query:"within"`
}

// StateIndex is the response body of AwaitChange.
type StateIndex struct {
	// Index differs after every change of the cluster state.
	Index uint64
}
