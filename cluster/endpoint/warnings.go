package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
)

// StandingWarnings is the endpoint for the warnings that "shoal up" prints only once.
var StandingWarnings = declare[WarningParams, None, []StandingWarning](Spec{
	Name:    "StandingWarnings",
	Summary: "lists the warnings about Compose projects whose causes still exist",
	Method:  http.MethodGet,
	Path:    "/shoal/warnings",
	Rights:  May(access.Read, access.Services),
	RunsOn:  Leader,
})

// WarningParams are the parameters of StandingWarnings.
type WarningParams struct {
	// Stack is the name of a stack. Empty means all stacks that the caller may read, other than previews.
	Stack string `query:"stack"`
}

// StandingWarning is a warning about a deployed project, as opposed to a warning about one change.
type StandingWarning struct {
	Stack string
	// Service is empty for a warning about the project's files.
	Service string `json:",omitempty"`
	Text    string
	// IsNew is true if no deployment has shown the warning yet.
	IsNew bool `json:",omitempty"`
}
