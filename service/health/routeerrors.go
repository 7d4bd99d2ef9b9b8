package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// minRequests is the number of requests in a minute below which the errors of a route mean nothing.
	minRequests = 20
	// fewRequests is the number of requests that shows that a route has recovered.
	fewRequests = 5
	// quietAfterOutage is how long no node may have answered with an error before an outage counts as over.
	quietAfterOutage = 2 * time.Second
	// minRegressions is the number of errors for URLs that worked before from which new tasks are blamed.
	minRegressions = 10
	// blameAfter is how long new tasks must keep failing before their update fails. warmUpTime applies
	// instead if they say that they are unavailable, as many programs do while they start.
	blameAfter = 10 * time.Second
	warmUpTime = 2 * time.Minute
	// BlameTimeout is the longest time that an update waits for the decision whether its new tasks are to blame.
	BlameTimeout = warmUpTime + time.Minute
)

// Traffic holds the recent responses of a service's routes, summed over all nodes.
type Traffic struct {
	Routes map[string]api.Responses // Routes is keyed by the name of the route.
	// NewTasks has the responses of the tasks that the update in progress has created, by task ID.
	NewTasks map[string]api.Responses
	// Rollout is the ID of that update.
	Rollout string
	// InCrashLoop is set if tasks of the service keep failing. A success between two crashes then ends no outage.
	InCrashLoop bool
}

// AddResponses returns the sum of two response counts.
func AddResponses(a, b api.Responses) api.Responses {
	add := func(a, b api.ResponseCounts) api.ResponseCounts {
		return api.ResponseCounts{
			Requests: a.Requests + b.Requests, Errors: a.Errors + b.Errors,
			Unavailable: a.Unavailable + b.Unavailable, Regressions: a.Regressions + b.Regressions,
		}
	}
	sum := api.Responses{Minute: add(a.Minute, b.Minute), Latest: add(a.Latest, b.Latest)}
	sum.SinceError, sum.SinceOutage = max(a.SinceError, b.SinceError), max(a.SinceOutage, b.SinceOutage)
	if a.Minute.Errors > 0 && b.Minute.Errors > 0 {
		sum.SinceError = min(a.SinceError, b.SinceError)
	}
	if a.SinceOutage > 0 && b.SinceOutage > 0 {
		sum.SinceOutage = min(a.SinceOutage, b.SinceOutage)
	}
	return sum
}

// isOutageOver reports whether a route had failed every request, has served one since, and has had no further error on any
// node. Its counts then describe the past, and would take up to a minute to show that with little traffic.
func (t Traffic) isOutageOver(r api.Responses) bool {
	return !t.InCrashLoop && r.SinceOutage > 0 && r.SinceOutage < r.SinceError && r.SinceError >= quietAfterOutage
}

func mostlyErrors(c api.ResponseCounts) bool { return 2*c.Errors > c.Requests }

func failing(r api.Responses) bool {
	return r.Minute.Requests >= minRequests && mostlyErrors(r.Minute) && mostlyErrors(r.Latest)
}

// recovered has a lower limit than failing, so that a route near the limit does not change its state all the time.
func recovered(r api.Responses) bool {
	fine := func(c api.ResponseCounts) bool { return 4*c.Errors <= c.Requests }
	if r.Latest.Requests >= fewRequests {
		return fine(r.Latest)
	}
	return r.Minute.Requests < fewRequests || fine(r.Minute)
}

// NextRouteErrors returns the record of a service's failing routes after new traffic. was is the stored
// record or nil. The result is the same pointer unless something has begun or ended, so that traffic alone
// never causes a write.
func NextRouteErrors(was *api.RouteErrors, t Traffic, now time.Time) *api.RouteErrors {
	next := api.RouteErrors{Since: now}
	if was != nil {
		next = *was
	}
	known, before := next.Routes, next.Blame
	next.Routes = nil
	var failed api.Responses
	for _, name := range slices.Sorted(maps.Keys(t.Routes)) {
		r := t.Routes[name]
		if hasErrors := slices.Contains(known, name) && !recovered(r) || failing(r); hasErrors && !t.isOutageOver(r) {
			next.Routes, failed = append(next.Routes, name), AddResponses(failed, r)
		}
	}
	var ofNew api.Responses
	next.Blame, ofNew = t.blame(before, now)
	switch {
	case len(next.Routes) == 0 && next.Blame == nil:
		return nil
	case slices.Equal(next.Routes, known) && next.Blame == before:
		return was
	case next.Blame != nil:
		failed = ofNew
	}
	next.Requests, next.Errors = failed.Minute.Requests, failed.Minute.Errors
	return &next
}

// blame decides whether the new tasks of an update cause errors, and returns the sum of their responses. They
// must fail URLs that worked before, so that a client cannot fail an update by asking for a URL that always
// fails. And the other tasks must be fine, so that a broken version or database does not prevent a fix.
func (t Traffic) blame(was *api.RouteBlame, now time.Time) (*api.RouteBlame, api.Responses) {
	var all, fresh api.Responses
	for _, r := range t.Routes {
		all = AddResponses(all, r)
	}
	worst := ""
	for _, id := range slices.Sorted(maps.Keys(t.NewTasks)) {
		fresh = AddResponses(fresh, t.NewTasks[id])
		if worst == "" || t.NewTasks[id].Minute.Errors > t.NewTasks[worst].Minute.Errors {
			worst = id
		}
	}
	others := api.ResponseCounts{
		Requests: all.Minute.Requests - min(all.Minute.Requests, fresh.Minute.Requests),
		Errors:   all.Minute.Errors - min(all.Minute.Errors, fresh.Minute.Errors),
	}
	othersFail := others.Requests >= fewRequests && mostlyErrors(others)
	if !failing(fresh) || fresh.Minute.Regressions < minRegressions || othersFail {
		return nil, fresh
	}
	blame := &api.RouteBlame{Rollout: t.Rollout, Task: worst, Since: now}
	if was == nil || was.Rollout != blame.Rollout {
		return blame, fresh
	}
	wait := blameAfter
	if 2*fresh.Latest.Unavailable > fresh.Latest.Errors {
		wait = warmUpTime
	}
	if was.Final || now.Sub(was.Since) < wait {
		return was, fresh
	}
	blame.Since, blame.Final = was.Since, true
	return blame, fresh
}

// DescribeErrors says which routes of a service answer with errors.
func DescribeErrors(e *api.RouteErrors) string {
	who := "route " + strings.Join(e.Routes, ", ") + " answers"
	switch {
	case e.Blame != nil:
		who = "the new tasks answer"
	case len(e.Routes) > 1:
		who = "routes " + strings.Join(e.Routes, ", ") + " answer"
	}
	const text = "%s most requests with a 5xx status since %s (%d of %d requests in a minute)"
	return fmt.Sprintf(text, who, e.Since.UTC().Format("2006-01-02 15:04:05 UTC"), e.Errors, e.Requests)
}
