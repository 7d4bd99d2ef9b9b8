package service

import (
	"iter"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/quota"
	"shoal/service/scheduler"
)

// StackOf returns the stack that a service belongs to, by its labels. A new version that runs
// beside the present one has no label of its own, or "stack deploy --prune" would remove it.
func StackOf(v *store.View, labels map[string]string) string {
	if stack := labels[api.StackLabel]; stack != "" {
		return stack
	}
	if stable, ok := v.Services.One(store.ByName, labels[api.CanaryOfLabel]); ok {
		return stable.Spec.Labels[api.StackLabel]
	}
	return ""
}

// inStack iterates over the services that count for a stack.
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

// quotaOf returns the quota of a service's stack; nil if it has none.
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

// PortsOfStack returns the ports that the cluster may choose from for a service; none if its
// stack has no quota that names some.
func PortsOfStack(v *store.View, s *api.Service) []api.PortRange {
	if q := quotaOf(v, s); q != nil {
		return q.Ports
	}
	return nil
}

// quotaUse returns what a service uses when all its tasks run, with the commands of clients.
func quotaUse(v *store.View, s *api.Service) api.QuotaUse {
	use := quota.Of(wantedTasks(v, s), s.Spec.TaskTemplate.Resources)
	for _, r := range ClientRuns(v, s.ID) {
		use = quota.Sum(use, quota.Of(1, r.Spec.TaskTemplate.Resources))
	}
	return use
}

// ClientRuns returns the revisions of the commands that clients run like a service. Each has one task, and
// they are found faster than these.
func ClientRuns(v *store.View, serviceID string) (out []*api.Revision) {
	for r := range v.Revisions.By(store.ByService, serviceID) {
		if r.OneOff == api.OneOffRun {
			out = append(out, r)
		}
	}
	return out
}

// RunWithinQuota returns an error if the quota of a service's stack has no room for the command of a
// client, whose revision is not stored yet.
func RunWithinQuota(tx *store.Tx, s *api.Service, r *api.Revision) error {
	q := quotaOf(&tx.View, s)
	if q == nil {
		return nil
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
	return tx.Put(api.Clone(q)) // see WithinQuota
}

// wantedTasks returns how many tasks of a service are meant to run at once. Those that an
// update starts before it stops others do not count: it could not proceed in a full stack.
func wantedTasks(v *store.View, s *api.Service) int {
	if s.Settings().Stopped {
		return 0
	}
	// Runs that last at the same time count each; a job between two runs keeps its room.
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
			return 1 // for the next client, or the next update's command
		}
		return n
	}
}

// nodesFor returns how many nodes have a task of a global service. One that is down counts,
// as it still has its task when it returns.
func nodesFor(v *store.View, s *swarm.ServiceSpec) (n int) {
	var q scheduler.Request
	if p := s.TaskTemplate.Placement; p != nil {
		q.Constraints, _ = scheduler.ParseConstraints(p.Constraints) // validated when the service was stored
	}
	for node := range v.Nodes.All() {
		if scheduler.Eligible(node, &q) {
			n++
		}
	}
	return n
}

// QuotaStatus returns what is used of a quota.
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

// stackUse returns what the services of a stack use together.
func stackUse(v *store.View, stack string) (sum api.QuotaUse) {
	for s := range inStack(v, stack) {
		sum = quota.Sum(sum, quotaUse(v, s))
	}
	return sum
}

// stackUses has what stacks use in one view, so that each is added up once.
type stackUses map[string]api.QuotaUse

// of returns what stacks use together.
func (u stackUses) of(v *store.View, stacks ...string) (sum api.QuotaUse) {
	for _, stack := range stacks {
		if _, ok := u[stack]; !ok {
			u[stack] = stackUse(v, stack)
		}
		sum = quota.Sum(sum, u[stack])
	}
	return sum
}

// room returns how many replicas the quota of a service's stack allows it, and why; "" if
// nothing limits them.
func (u stackUses) room(v *store.View, s *api.Service) (most int, why string) {
	q := quotaOf(v, s)
	if q == nil {
		return 0, ""
	}
	each, own := quota.Of(1, s.Spec.TaskTemplate.Resources), quotaUse(v, s)
	most, why = quota.Room(q, each, quota.Without(u.of(v, q.Stack), own))
	if shared, previews := sharedQuota(v, q.Stack); shared != nil {
		if n, limit := quota.Room(shared, each, quota.Without(u.of(v, previews...), own)); limit != "" && (why == "" || n < most) {
			return n, limit + ", which its previews share"
		}
	}
	return most, why
}

// WithinQuota returns an error if a change of a service, which the transaction has made,
// exceeds the quota of its stack. was is nil for a new service.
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
	// Two requests that fit one by one may not fit together. As both write the quota, the
	// second is decided anew.
	return tx.Put(api.Clone(q))
}
