// Package quota decides whether a stack may use more resources. Its functions have no side effects: they take
// limits and current usage, and return the reason for a refusal.
package quota

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// Of returns the quota usage of a number of tasks. A task counts with its resource reservation, or with its
// resource limit if it has no reservation.
func Of(tasks int, r *swarm.ResourceRequirements) api.QuotaUse {
	var cpu, memory int64
	if r != nil && r.Limits != nil {
		cpu, memory = r.Limits.NanoCPUs, r.Limits.MemoryBytes
	}
	if r != nil && r.Reservations != nil {
		if n := r.Reservations.NanoCPUs; n > 0 {
			cpu = n
		}
		if n := r.Reservations.MemoryBytes; n > 0 {
			memory = n
		}
	}
	u := api.QuotaUse{Tasks: tasks, NanoCPUs: times(cpu, tasks), MemoryBytes: times(memory, tasks)}
	if cpu <= 0 {
		u.WithoutCPU = tasks
	}
	if memory <= 0 {
		u.WithoutMemory = tasks
	}
	return u
}

// times multiplies a resource amount by a number of tasks. Like Sum, it caps the result at the largest int64,
// so that an overflow cannot make a huge request count as negative usage.
func times(each int64, n int) int64 {
	if each <= 0 || n <= 0 {
		return 0
	}
	if each > math.MaxInt64/int64(n) {
		return math.MaxInt64
	}
	return each * int64(n)
}

func plus(a, b int64) int64 {
	if a > math.MaxInt64-b {
		return math.MaxInt64
	}
	return a + b
}

// Sum adds two amounts of quota usage.
func Sum(a, b api.QuotaUse) api.QuotaUse {
	return api.QuotaUse{
		Tasks: a.Tasks + b.Tasks, NanoCPUs: plus(a.NanoCPUs, b.NanoCPUs), MemoryBytes: plus(a.MemoryBytes, b.MemoryBytes),
		WithoutCPU: a.WithoutCPU + b.WithoutCPU, WithoutMemory: a.WithoutMemory + b.WithoutMemory,
	}
}

// Without subtracts one part from a total quota usage. A value that was capped at the largest int64 in the
// total stays at that value.
func Without(sum, part api.QuotaUse) api.QuotaUse {
	minus := func(a, b int64) int64 {
		if a == math.MaxInt64 {
			return a
		}
		return a - b
	}
	return api.QuotaUse{
		Tasks: sum.Tasks - part.Tasks, NanoCPUs: minus(sum.NanoCPUs, part.NanoCPUs), MemoryBytes: minus(sum.MemoryBytes, part.MemoryBytes),
		WithoutCPU: sum.WithoutCPU - part.WithoutCPU, WithoutMemory: sum.WithoutMemory - part.WithoutMemory,
	}
}

// limitedResource describes one resource that a quota limits in total (CPUs, memory or tasks): its limit, and how to
// read its usage.
type limitedResource struct {
	name  string
	limit int64
	used  func(api.QuotaUse) int64
	// The function in the field "without" returns the number of tasks that have neither a reservation nor a
	// limit for this resource. The field "reserve" names the command-line flags that set a reservation or
	// limit.
	without func(api.QuotaUse) int
	reserve string
	flag    string // the flag of "shoal quota set" for this resource
	text    func(int64) string
}

// limitedResources returns the resources for which the quota sets a limit.
func limitedResources(l api.QuotaLimits) (out []limitedResource) {
	for _, f := range []limitedResource{
		{
			"CPUs", l.NanoCPUs, func(u api.QuotaUse) int64 { return u.NanoCPUs },
			func(u api.QuotaUse) int { return u.WithoutCPU }, "--reserve-cpu or --limit-cpu", "--cpus", CPUs,
		},
		{
			"memory", l.MemoryBytes, func(u api.QuotaUse) int64 { return u.MemoryBytes },
			func(u api.QuotaUse) int { return u.WithoutMemory }, "--reserve-memory or --limit-memory", "--memory", Memory,
		},
		{
			"tasks", int64(l.Tasks), func(u api.QuotaUse) int64 { return int64(u.Tasks) },
			func(api.QuotaUse) int { return 0 }, "", "--tasks", func(n int64) string { return strconv.FormatInt(n, 10) },
		},
	} {
		if f.limit > 0 {
			out = append(out, f)
		}
	}
	return out
}

// CPUs formats a number of nano-CPUs as a human-readable number of CPUs.
func CPUs(nano int64) string { return strconv.FormatFloat(float64(nano)/1e9, 'f', -1, 64) }

// Memory formats a size in a form that the command line accepts. Docker's short format has four digits. If
// four digits cannot show the exact size, the size is rounded up to whole MiB, so that a quota raised to the
// printed value is large enough.
func Memory(n int64) string {
	text := units.BytesSize(float64(n))
	if exact, err := parse.Size(text); n == 0 || err == nil && exact == n {
		return text
	}
	return strconv.FormatInt((n-1)/units.MiB+1, 10) + "MiB"
}

// Grows reports whether a change in a service's usage increases any resource that the quota limits.
func Grows(l api.QuotaLimits, was, is api.QuotaUse) bool {
	for _, f := range limitedResources(l) {
		if f.used(is) > f.used(was) || f.without(is) > f.without(was) {
			return true
		}
	}
	return false
}

// Refusal returns the reason why the quota forbids an increase in a service's usage, or "" if the increase is
// allowed. others is the usage of the other services in the stack. A change that does not increase usage is
// never refused, even if the stack is already over its quota.
func Refusal(q *api.Quota, service string, was, is, others api.QuotaUse) string {
	var over, raise []string
	for _, f := range limitedResources(q.QuotaLimits) {
		if f.without(is) > f.without(was) {
			return fmt.Sprintf("the quota of stack %s limits its %s, but service %s sets no reservation or limit for them: "+
				"add %s (deploy.resources in a stack file)", q.Stack, f.name, service, f.reserve)
		}
		used, all := plus(f.used(others), f.used(was)), plus(f.used(others), f.used(is))
		if f.used(is) > f.used(was) && all > f.limit {
			over = append(over, fmt.Sprintf("%s: %s of %s used, %s more wanted", f.name, f.text(used), f.text(f.limit), f.text(f.used(is)-f.used(was))))
			raise = append(raise, f.flag+" "+f.text(all))
		}
	}
	if over == nil {
		return ""
	}
	return fmt.Sprintf("the quota of stack %s has no room for service %s (%s): "+
		"reduce what the stack uses, or ask an administrator to raise the quota with 'shoal quota set %[1]s %[4]s'",
		q.Stack, service, strings.Join(over, "; "), strings.Join(raise, " "))
}

// Exceeded lists the resources whose usage is above the quota's limits. It returns "" if no limit is exceeded.
func Exceeded(l api.QuotaLimits, used api.QuotaUse) string {
	var over []string
	for _, f := range limitedResources(l) {
		if n := f.used(used); n > f.limit {
			over = append(over, fmt.Sprintf("%s: %s of %s", f.name, f.text(n), f.text(f.limit)))
		}
	}
	return strings.Join(over, "; ")
}

// Unknown returns the names of the services that set neither a reservation nor a limit for a resource that
// the quota limits.
func Unknown(s api.QuotaStatus) (names []string) {
	for _, use := range s.Services {
		if slices.ContainsFunc(limitedResources(s.Limits), func(f limitedResource) bool { return f.without(use.QuotaUse) > 0 }) {
			names = append(names, use.Name)
		}
	}
	return names
}

// Room returns how many identical tasks the quota allows a service to have, and a description of the limit
// that sets this maximum. The description is "" if no limit applies. others is the usage of the other
// services in the stack.
func Room(q *api.Quota, each, others api.QuotaUse) (most int, why string) {
	most = api.MaxTasks
	for _, f := range limitedResources(q.QuotaLimits) {
		if f.without(each) > 0 {
			return 0, fmt.Sprintf("the quota of stack %s allows no more replicas without %s", q.Stack, f.reserve)
		}
		if n := int(max(0, f.limit-f.used(others)) / f.used(each)); n < most {
			most, why = n, fmt.Sprintf(
				"the quota of stack %s allows %d (%s: %s, and other services use %s)",
				q.Stack,
				n,
				f.name,
				f.text(f.limit),
				f.text(f.used(others)),
			)
		}
	}
	return most, why
}

// PortRefusal returns the reason why the quota forbids a service to publish its ports, or "" if the ports are
// allowed. Ports that the service already published remain allowed.
func PortRefusal(q *api.Quota, service string, had, wants []swarm.PortConfig) string {
	if len(q.Ports) == 0 {
		return ""
	}
	type key struct {
		protocol  swarm.PortConfigProtocol
		published uint32
	}
	before := map[key]bool{}
	for _, p := range had {
		before[key{p.Protocol, p.PublishedPort}] = true
	}
	for _, p := range wants {
		switch {
		case before[key{p.Protocol, p.PublishedPort}], Allows(q.Ports, p.PublishedPort):
		case p.PublishedPort == 0: // in host mode, each node chooses the published port
			return fmt.Sprintf("stack %s may publish only the ports %s, but service %s lets the nodes choose the published port "+
				"for %d/%s: publish one of the allowed ports", q.Stack, api.PortRanges(q.Ports), service, p.TargetPort, p.Protocol)
		default:
			return fmt.Sprintf("stack %s may publish only the ports %s, but service %s asks for %d/%s: "+
				"choose one of the allowed ports, or ask an administrator to add the port with 'shoal quota set %[1]s --ports %[2]s,%[4]d'",
				q.Stack, api.PortRanges(q.Ports), service, p.PublishedPort, p.Protocol)
		}
	}
	return ""
}

// Allows reports whether a port is in any of the ranges.
func Allows(ranges []api.PortRange, port uint32) bool {
	for _, r := range ranges {
		if r.Contains(port) {
			return true
		}
	}
	return false
}
