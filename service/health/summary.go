package health

import (
	"cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Summary is the health of a service as a list shows it.
type Summary struct {
	// Health is an api.ServiceProblemState, an api.IdleState, "healthy" or "warning".
	Health string
	// Reason explains a problem, or describes the runs of a scheduled job.
	Reason string
	// NeedsAttention is false for a service that runs, is idle on purpose, or is starting or updating.
	NeedsAttention bool
}

// Summarize returns the health of a service.
func Summarize(o api.ServiceOverview) Summary {
	p, has := ProblemOf(o, Update{})
	if o.Problem != nil {
		p, has = *o.Problem, true
	}
	switch {
	case has:
		return Summary{Health: string(p.State), Reason: p.Why, NeedsAttention: !IsTransient(p)}
	case o.Condition == api.Warned:
		return Summary{Health: string(api.Warned), Reason: o.Why, NeedsAttention: true}
	case o.Condition == api.Updating:
		return Summary{Health: string(api.ServiceStarting), Reason: cmp.Or(o.Schedule, o.Why)}
	}
	return Summary{Health: cmp.Or(string(o.Idle), string(o.Condition)), Reason: o.Schedule}
}

// SummarizeStack returns the health of a stack in one word: "unhealthy", "warning", "updating", "healthy" or "stopped".
func SummarizeStack(services []api.ServiceOverview) string {
	worst := api.Stopped
	for _, o := range services {
		if s := Summarize(o); s.NeedsAttention && s.Health != string(api.Warned) {
			return string(api.ServiceUnhealthy)
		}
		if o.Problem != nil {
			o.Condition = api.Updating
		}
		if Worse(o.Condition, worst) {
			worst = o.Condition
		}
	}
	return string(worst)
}

// ExitProblem returns the problem of a service whose tasks were meant to keep running, but have exited with code 0.
func ExitProblem(overview api.ServiceOverview, o Observation) (api.ServiceProblem, bool) {
	p := api.ServiceProblem{Service: overview.Name, State: api.ServiceUnhealthy, Why: NeedsRestart(o)}
	if overview.Running == 0 {
		p.State = api.ServiceDown
	}
	return p, p.Why != ""
}
