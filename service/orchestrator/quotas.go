package orchestrator

import (
	"iter"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/quota"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// StackOf returns the stack that a service belongs to, based on the service's labels. A canary belongs to the
// stack of its stable service. The canary has no stack label itself, because "stack deploy --prune" would
// then remove it.
func StackOf(v *store.View, labels map[string]string) string {
	if stack := labels[api.StackLabel]; stack != "" {
		return stack
	}
	if stable, ok := v.Services.One(store.ByName, labels[api.CanaryOfLabel]); ok {
		return stable.Spec.Labels[api.StackLabel]
	}
	return ""
}

// inStack iterates over the services that count toward a stack's quota, including canaries.
func inStack(v *store.View, stack string) iter.Seq[*api.Service] {
	return func(yield func(*api.Service) bool) {
		for s := range v.Services.By(store.ByStack, stack) {
			if !yield(s) {
				return
			}
			for c := range v.Services.By(store.ByCanary, s.Spec.Name) {
				if c.Spec.Labels[api.StackLabel] == "" && !yield(c) {
					return
				}
			}
		}
	}
}

// quotaOf returns the quota of a service's stack, or nil if the stack has no quota.
func quotaOf(v *store.View, s *api.Service) *api.Quota {
	if v.Quotas.Len() == 0 {
		return nil
	}
	stack := StackOf(v, s.Spec.Labels)
	if stack == "" {
		return nil
	}
	q, _ := v.Quotas.One(store.ByName, stack)
	return q
}

// PortsOfStack returns the port ranges from which the cluster may choose published ports for a service. It
// returns nil if the service's stack has no quota that restricts ports.
func PortsOfStack(v *store.View, s *api.Service) []api.PortRange {
	if q := quotaOf(v, s); q != nil {
		return q.Ports
	}
	return nil
}

// quotaUse returns the quota usage of a service when all its tasks are running, including the one-off
// commands that clients run with the service's spec.
func quotaUse(v *store.View, s *api.Service) api.QuotaUse {
	use := quota.Of(wantedTasks(v, s), s.Spec.TaskTemplate.Resources)
	for _, r := range ClientRuns(v, s.ID) {
		use = quota.Sum(use, quota.Of(1, r.Spec.TaskTemplate.Resources))
	}
	return use
}

// ClientRuns returns the revisions of the one-off commands that clients run with a service's spec. Each of
// these revisions has one task, and looking up the revisions is faster than looking up the tasks.
func ClientRuns(v *store.View, serviceID string) (out []*api.Revision) {
	for r := range v.Revisions.By(store.ByService, serviceID) {
		if r.OneOff == api.OneOffRun {
			out = append(out, r)
		}
	}
	return out
}

// RunWithinQuota returns an error if a client's one-off command would exceed the quota of the service's
// stack. The command's revision r has not been stored yet.
func RunWithinQuota(tx *store.Tx, s *api.Service, r *api.Revision) error {
	q := quotaOf(&tx.View, s)
	if q == nil {
		return nil
	}
	if e := r.Spec.EndpointSpec; e != nil {
		if why := quota.PortRefusal(q, s.Spec.Name, nil, e.Ports); why != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(why)
		}
	}
	before := quotaUse(&tx.View, s)
	run := quota.Of(1, r.Spec.TaskTemplate.Resources)
	after := quota.Sum(before, run)
	if why := quota.Refusal(q, s.Spec.Name, before, after, quota.Without(stackUse(&tx.View, q.Stack), before)); why != "" {
		return errdefs.ErrFailedPrecondition.WithMessage(why)
	}
	if err := withinSharedQuota(tx, s, before, after, run); err != nil {
		return err
	}
	// Write the unchanged quota object back, so that the transactions of concurrent requests conflict and
	// cannot exceed the quota together; see WithinQuota.
	return tx.Put(api.Clone(q))
}

// wantedTasks returns how many tasks of a service should run at the same time. The extra tasks of a
// start-first update are not counted, because otherwise a stack that has used up its quota could not be
// updated.
func wantedTasks(v *store.View, s *api.Service) int {
	if s.Settings().Stopped {
		return 0
	}
	// Overlapping runs of a job each count toward the quota. A job that is idle between two runs still counts
	// as one run.
	runs := max(1, len(s.Schedule.AllOpen()))
	switch mode := modeOf(s); {
	case api.Global(mode):
		return runs * nodesFor(v, &s.Spec)
	case mode.ReplicatedJob != nil:
		total, concurrent := api.JobSize(mode)
		return runs * int(min(total, concurrent))
	default:
		n := api.Replicas(mode)
		if n == 0 && (s.Wake() != nil || s.Spec.Labels[api.BeforeLabel] != "") {
			return 1 // reserve one task for the next client that wakes the service, or for the next pre-update command
		}
		return n
	}
}

// nodesFor returns how many nodes have a task of a global service. A node that is down is counted, because
// the node still has its task when it comes back.
func nodesFor(v *store.View, s *swarm.ServiceSpec) (n int) {
	var q scheduler.Request
	if p := s.TaskTemplate.Placement; p != nil {
		q.Constraints, _ = scheduler.ParseConstraints(p.Constraints) // the constraints were validated when the service was stored
	}
	for node := range v.Nodes.All() {
		if scheduler.Eligible(node, &q) {
			n++
		}
	}
	return n
}

// QuotaStatus returns the limits of a quota and their current usage.
func QuotaStatus(v *store.View, q *api.Quota) api.QuotaStatus {
	out := api.QuotaStatus{Stack: q.Stack, Limits: q.QuotaLimits, Services: []api.ServiceUse{}}
	for s := range inStack(v, q.Stack) {
		use := api.ServiceUse{Name: s.Spec.Name, QuotaUse: quotaUse(v, s)}
		for _, p := range s.Endpoint.Ports {
			if p.PublishedPort != 0 {
				use.Ports = append(use.Ports, p.PublishedPort)
			}
		}
		out.Used = quota.Sum(out.Used, use.QuotaUse)
		out.Services = append(out.Services, use)
	}
	return out
}

// stackUse returns the total quota usage of all services in a stack.
func stackUse(v *store.View, stack string) (sum api.QuotaUse) {
	for s := range inStack(v, stack) {
		sum = quota.Sum(sum, quotaUse(v, s))
	}
	return sum
}

// stackUses caches the quota usage of stacks for one view of the store, so that each stack's usage is
// computed only once.
type stackUses map[string]api.QuotaUse

// of returns the combined quota usage of the given stacks.
func (u stackUses) of(v *store.View, stacks ...string) (sum api.QuotaUse) {
	for _, stack := range stacks {
		if _, ok := u[stack]; !ok {
			u[stack] = stackUse(v, stack)
		}
		sum = quota.Sum(sum, u[stack])
	}
	return sum
}

// room returns the maximum number of replicas that the stack's quota allows for a service, and a description
// of the limit. The description is "" if no quota limits the replicas.
func (u stackUses) room(v *store.View, s *api.Service) (most int, why string) {
	q := quotaOf(v, s)
	if q == nil {
		return 0, ""
	}
	each, own := quota.Of(1, s.Spec.TaskTemplate.Resources), quotaUse(v, s)
	for _, sidecar := range v.AllSidecarsOf(s) {
		each = quota.Sum(each, quota.Of(1, sidecar.Spec.TaskTemplate.Resources))
		own = quota.Sum(own, quotaUse(v, sidecar))
	}
	most, why = quota.Room(q, each, quota.Without(u.of(v, q.Stack), own))
	if shared, previews := sharedQuota(v, q.Stack); shared != nil {
		if n, limit := quota.Room(shared, each, quota.Without(u.of(v, previews...), own)); limit != "" && (why == "" || n < most) {
			return n, limit + ", which its previews share"
		}
	}
	return most, why
}

// WithinQuota returns an error if a change to a service exceeds the quota of the service's stack. The change
// must already be written to the transaction. was is nil for a new service.
func WithinQuota(tx *store.Tx, was, is *api.Service) error {
	q := quotaOf(&tx.View, is)
	if q == nil {
		return nil
	}
	var had []swarm.PortConfig
	var before api.QuotaUse
	if was != nil && StackOf(&tx.View, was.Spec.Labels) == q.Stack {
		had, before = was.Endpoint.Ports, quotaUse(&tx.View, was)
	}
	if why := quota.PortRefusal(q, is.Spec.Name, had, is.Endpoint.Ports); why != "" {
		return errdefs.ErrFailedPrecondition.WithMessage(why)
	}
	after := quotaUse(&tx.View, is)
	if !quota.Grows(q.QuotaLimits, before, after) {
		return nil
	}
	if why := quota.Refusal(q, is.Spec.Name, before, after, quota.Without(stackUse(&tx.View, q.Stack), after)); why != "" {
		return errdefs.ErrFailedPrecondition.WithMessage(why)
	}
	if err := withinSharedQuota(tx, is, before, after, api.QuotaUse{}); err != nil {
		return err
	}
	// Two concurrent requests may each fit in the quota but exceed it together. Both requests write the quota
	// object, so their transactions conflict and the second request is checked again.
	return tx.Put(api.Clone(q))
}
