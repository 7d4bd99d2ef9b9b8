package health

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ProblemOf says why a service does not run as it was deployed. It reports false if the service does, which includes a
// service that is stopped, sleeps or is scaled to 0, and a job that has completed.
func ProblemOf(o api.ServiceOverview, u Update) (api.ServiceProblem, bool) {
	p := api.ServiceProblem{Service: o.Name, Why: o.Why}
	isJob := strings.HasSuffix(o.Mode, "job")
	hasFailure := Worse(o.Condition, api.Warned)
	switch {
	case o.Condition == api.Stopped:
	case hasFailure && o.Running == 0 && o.Desired > 0 && !isJob:
		p.State = api.ServiceDown
	case u.Paused():
		p.State, p.Why = api.ServiceUpdatePaused, OfUpdate(u).Why
	case hasFailure:
		p.State = api.ServiceUnhealthy
	case u.InProgress():
		p.State = api.ServiceUpdating
	case o.Condition == api.Updating && !isJob:
		p.State = api.ServiceStarting
	}
	return p, p.State != ""
}

// IsTransient reports whether a service's problem is a change in progress, and not a failure.
func IsTransient(p api.ServiceProblem) bool {
	return p.State == api.ServiceUpdating || p.State == api.ServiceStarting
}
