package doctor

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// CheckFailover is the doctor check that says what the loss of a server would do to each stack. It never fails.
const CheckFailover = "failover"

// CanForecast reports whether the findings come from a manager that has a leader to ask. Only such a node reports how
// many managers may fail.
func CanForecast(all []Finding) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.Check == CheckRaft && f.Subject == "managers" })
}

// OfForecasts returns the findings for the leader's forecasts, or for the error of the request.
func OfForecasts(all []endpoint.Forecast, err error) []Finding {
	var out findings
	if err != nil {
		out.warn(CheckFailover, "", "cannot get the forecasts from the leader: "+oneLine(err.Error()), "run this check again")
	}
	var incomplete []string
	for _, f := range all {
		switch {
		case f.Level == Warn:
			out.warn(CheckFailover, f.Name, f.Text, f.Advice)
		case f.Node == "" || f.Unchecked > 0:
			incomplete = append(incomplete, f.Name)
		case f.Advice != "":
			out.ok(CheckFailover, f.Name, fmt.Sprintf("%s (to improve this, %s)", f.Text, f.Advice))
		default:
			out.ok(CheckFailover, f.Name, f.Text)
		}
	}
	if len(incomplete) > 0 {
		out.warn(CheckFailover, "", "the leader had no time to check all nodes of these stacks: "+firstNames(incomplete),
			`open a stack's page in "shoal ui", which checks only that stack`)
	}
	return out
}
