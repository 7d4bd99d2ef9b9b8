package isolation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// OfServices returns the isolation that the labels of a stack's services show, or nil unless all services are isolated.
func OfServices(labels []map[string]string) *api.StackIsolation {
	if len(labels) == 0 {
		return nil
	}
	stack := &api.StackIsolation{}
	for _, l := range labels {
		allowed, isIsolated := Allowed(l)
		if !isIsolated {
			return nil
		}
		stack.Allowed = Union(stack.Allowed, allowed)
	}
	return stack
}

// Union returns the known allowances that are in one of two lists.
func Union(a, b []api.Allowance) []api.Allowance {
	return slices.DeleteFunc(All(), func(x api.Allowance) bool { return !slices.Contains(a, x) && !slices.Contains(b, x) })
}

// Used returns the allowances that a spec needs as it is.
func Used(spec *swarm.ServiceSpec, isOwnNetwork func(target string) bool) (used []api.Allowance) {
	s := isolator{spec: spec}
	if api.RoutesHTTP(spec.Labels) {
		used = append(used, api.AllowRoutes)
	}
	if s.hasPorts() {
		used = append(used, api.AllowPorts)
	}
	if s.hasSchedule() && !(&api.Service{Spec: *spec}).Settings().Stopped {
		used = append(used, api.AllowSchedules)
	}
	isForeign := func(a swarm.NetworkAttachmentConfig) bool { return !isOwnNetwork(a.Target) }
	if !api.BlocksOutbound(spec.Labels) || slices.ContainsFunc(spec.TaskTemplate.Networks, isForeign) {
		used = append(used, api.AllowOutbound)
	}
	return used
}

// Describe tells a user what an isolated stack does not get. It returns "" if everything is allowed.
func Describe(stack string, allowed []api.Allowance) string {
	var withheld []string
	for _, a := range All() {
		if !slices.Contains(allowed, a) {
			withheld = append(withheld, string(a))
		}
	}
	if len(withheld) == 0 {
		return ""
	}
	return fmt.Sprintf("stack %s has a copy of real data, and stays isolated (%s): lift a restriction as in 'shoal stack allow %[1]s %[3]s'",
		stack, strings.Join(withheld, ", "), withheld[0])
}
