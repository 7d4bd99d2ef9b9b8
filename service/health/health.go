// Package health decides whether a task, a service, an update, a stack or a node is healthy. The CLI, webhooks, alerts,
// explain, doctor and the console all ask it, so that they agree.
//
// It is pure: values go in, and a result comes out. It imports only cluster/api and Docker's types, so both clients and
// the leader can use it. It reads the typed reason of a status, never its text.
//
// OfTask, OfUpdate, OfService, OfStack and OfNode evaluate one moment. Watch and Rollout follow a service over time,
// for callers that wait for the result of a change.
package health

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Verdict is the condition of an object, and why it has that condition.
type Verdict struct {
	Condition api.Condition
	// Why is a text for people. It is empty if the object is healthy.
	Why string
}

// Worse reports whether condition a is worse than b.
func Worse(a, b api.Condition) bool { return severity(a) < severity(b) }

func severity(c api.Condition) int {
	worstFirst := [...]api.Condition{api.Failing, api.Waiting, api.Warned, api.Updating, api.Healthy, api.Stopped}
	if i := slices.Index(worstFirst[:], c); i >= 0 {
		return i
	}
	return len(worstFirst)
}

// NeedsAttention reports whether a health condition is a problem that a user should look at.
func NeedsAttention(c api.Condition) bool { return Worse(c, api.Updating) }

// Urgency is a key for sorting: conditions that need attention come first, the worst first, and all others are equal.
func Urgency(c api.Condition) int { return min(severity(c), severity(api.Updating)) }

// Settled reports whether a health condition means that the object is in its desired state: either healthy,
// or stopped on purpose.
func Settled(c api.Condition) bool { return c == api.Healthy || c == api.Stopped }

// Service holds the facts from which the health of a service is determined.
type Service struct {
	Stopped bool
	Update  Update
	// Tasks are the tasks that should run.
	Tasks []Task
	// Routes says why the service's routes do not serve, or is nil.
	Routes *api.RouteStatus
	// Warnings describe the service's violations of policies that only warn and do not reject the service.
	Warnings []string
}

// OfService returns the health of a service, which is the worst health among its tasks, its update, its
// routes and its policy warnings. task is the index of the task that caused this result, or -1 if no task did.
func OfService(s Service) (v Verdict, task int) {
	if s.Stopped {
		return Verdict{Condition: api.Stopped}, -1
	}
	v, task = Verdict{Condition: api.Healthy}, -1
	for i, t := range s.Tasks {
		if of := OfTask(t); Worse(of.Condition, v.Condition) {
			v, task = of, i
		}
	}
	if of := OfUpdate(s.Update); Worse(of.Condition, v.Condition) {
		v, task = of, -1
	}
	// The status of a route says more about a closed port than the error of the task does.
	refused := s.Routes != nil && s.Routes.Reason.Code == api.ReasonRouteRefused
	if of := OfRoutes(s.Routes); refused || Worse(of.Condition, v.Condition) {
		v, task = of, -1
	}
	if len(s.Warnings) > 0 && Worse(api.Warned, v.Condition) {
		v, task = Verdict{api.Warned, s.Warnings[0]}, -1
	}
	return v, task
}

// OfStack returns the worst condition among a stack's services. Stopped services do not count against the stack.
func OfStack(services []api.ServiceOverview) api.Condition {
	worst := api.Healthy
	for _, s := range services {
		if Worse(s.Condition, worst) {
			worst = s.Condition
		}
	}
	return worst
}
