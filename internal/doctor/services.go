package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/rules/standing"
)

// CheckServices is the doctor check for services that are down, and for the standing warnings of Compose projects. It never
// fails, because the exit code of doctor is about the node.
const CheckServices = "services"

// OfServices returns the findings about services. It leaves out the warnings that earlier findings have.
func OfServices(services []api.ServiceOverview, warnings []endpoint.StandingWarning, earlier []Finding) []Finding {
	var out findings
	for _, s := range services {
		if s.Problem != nil && s.Problem.State == api.ServiceDown {
			out.warn(CheckServices, s.Name, strings.TrimSuffix("the service is down: "+oneLine(s.Problem.Why), ": "),
				fmt.Sprintf(`see "shoal service explain %[1]s" and "shoal service logs %[1]s"`, s.Name))
		}
	}
	for _, w := range warnings {
		text := standing.About(w.Service, w.Text)
		isReported := func(f Finding) bool {
			return f.Level != OK && f.Check == CheckVolumes && strings.Contains(text, f.Text)
		}
		isListed := func(f Finding) bool { return f.Subject == w.Stack && f.Text == text }
		if !slices.ContainsFunc(earlier, isReported) && !slices.ContainsFunc(out, isListed) {
			out.warn(CheckServices, w.Stack, text, "")
		}
	}
	return out
}
