package events

import (
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// runAttributes adds event attributes for the scheduled runs of a service that started, finished, were
// skipped or were missed, together with the reason. If several runs are affected at once, their values are
// separated by commas and their reasons by semicolons.
func runAttributes(a map[string]string, old, now *api.Schedule) {
	if now == nil {
		return
	}
	var before []api.Run
	if old != nil {
		before = old.Runs
	}
	add := func(name, value, separator string) {
		if a[name] != "" {
			value = a[name] + separator + value
		}
		a[name] = value
	}
	reason := func(why string) {
		if why != "" {
			add("run.reason", why, "; ")
		}
	}
	for _, r := range now.Runs {
		number := fmt.Sprint(r.Iteration)
		i := slices.IndexFunc(before, func(b api.Run) bool { return b.Iteration == r.Iteration && b.Due.Equal(r.Due) })
		var was api.Run
		if i >= 0 {
			was = before[i]
		}
		switch {
		case i < 0 && r.Result == api.RunMissed:
			add("run.missed", r.Due.Format(time.RFC3339), ",")
			reason(r.Err)
			continue
		case i < 0:
			due := r.Due.Format(time.RFC3339)
			if r.Due.IsZero() {
				due = "by hand"
			}
			add("run.started", number, ",")
			add("run.due", due, ",")
		case r.Skipped > was.Skipped:
			add("run.skipped", now.Until.Format(time.RFC3339), ",")
			reason("run " + number + " has not finished")
		}
		if was.Result == "" && r.Result != "" {
			add("run.ended", number, ",")
			add("run.result", string(r.Result), ",")
			reason(r.Err)
		}
		if r.Warning != was.Warning {
			add("run.warning", fmt.Sprintf("run %d: %s", r.Iteration, r.Warning), "; ")
		}
	}
}
