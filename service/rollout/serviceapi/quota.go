package serviceapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/quota"
)

// SetQuota creates or changes the quota of a stack. The stack does not have to exist yet. SetQuota returns
// warnings if the stack's current usage already exceeds the quota.
func SetQuota(ctx context.Context, c *control.Control, change api.QuotaChange) (warnings []string, err error) {
	if !control.ServiceName.MatchString(change.Stack) {
		return nil, control.Invalid("invalid stack %q: must be a name as in 'shoal stack deploy'", change.Stack)
	}
	err = c.Update(ctx, func(tx *store.Tx) error {
		q := &api.Quota{Meta: api.Meta{ID: api.NewID()}, Stack: change.Stack}
		old, exists := tx.Quotas.One(store.ByName, change.Stack)
		if exists {
			q = api.Clone(old)
		}
		limits, err := changedLimits(q.QuotaLimits, change)
		if err != nil {
			return err
		}
		switch {
		case !limits.Any() && exists:
			return control.Invalid("quota of stack %s: no limit would be left: 'shoal quota rm %[1]s' removes it", q.Stack)
		case !limits.Any():
			return control.Invalid("quota of stack %s: must limit CPUs, memory, tasks or ports", q.Stack)
		}
		q.QuotaLimits = limits
		warnings = overQuotaWarnings(orchestrator.QuotaStatus(&tx.View, q))
		if err := tx.Put(q); err != nil {
			return err
		}
		return orchestrator.UpdatePreviewQuotas(tx, q.Stack)
	})
	return warnings, err
}

// changedLimits returns the limits of a quota after a change.
func changedLimits(l api.QuotaLimits, change api.QuotaChange) (api.QuotaLimits, error) {
	if n := change.NanoCPUs; n != nil {
		if *n < 0 {
			return l, control.Invalid("invalid quota: %s CPUs: must not be negative (0 removes the limit)", quota.CPUs(*n))
		}
		l.NanoCPUs = *n
	}
	if n := change.MemoryBytes; n != nil {
		if *n < 0 {
			return l, control.Invalid("invalid quota: %d bytes of memory: must not be negative (0 removes the limit)", *n)
		}
		l.MemoryBytes = *n
	}
	if n := change.Tasks; n != nil {
		if *n < 0 {
			return l, control.Invalid("invalid quota: %d tasks: must not be negative (0 removes the limit)", *n)
		}
		l.Tasks = *n
	}
	if change.Ports == nil {
		return l, nil
	}
	for _, r := range change.Ports {
		if r.First == 0 || r.Last < r.First {
			return l, control.Invalid("invalid quota: ports %s: the first port must be at least 1, and must not be higher than the last port", r)
		}
	}
	l.Ports = slices.Clone(change.Ports)
	return l, nil
}

// overQuotaWarnings returns warnings about the usage of a stack that is above the stack's quota. The stack's services
// keep running.
func overQuotaWarnings(s api.QuotaStatus) (warnings []string) {
	if over := quota.Exceeded(s.Limits, s.Used); over != "" {
		warnings = append(warnings, fmt.Sprintf("stack %s already exceeds this quota (%s): "+
			"its services keep running, but it cannot grow until its usage is below the quota", s.Stack, over))
	}
	for _, use := range s.Services {
		for _, port := range use.Ports {
			if len(s.Limits.Ports) > 0 && !quota.Allows(s.Limits.Ports, port) {
				warnings = append(
					warnings,
					fmt.Sprintf("service %s publishes port %d, which is not among %s: the service keeps the port", use.Name, port, api.PortRanges(s.Limits.Ports)),
				)
			}
		}
	}
	if unknown := quota.Unknown(s); len(unknown) > 0 {
		warnings = append(
			warnings,
			fmt.Sprintf("the quota does not count CPUs or memory that a service neither reserves nor limits, until it is scaled up: %s", strings.Join(unknown, ", ")),
		)
	}
	return warnings
}

// RemoveQuota deletes the quota of a stack.
func RemoveQuota(ctx context.Context, c *control.Control, stack string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		q, ok := tx.Quotas.One(store.ByName, stack)
		if !ok {
			return control.NotFound(api.KindQuota, stack)
		}
		if err := tx.Delete(api.KindQuota, q.ID); err != nil {
			return err
		}
		return orchestrator.UpdatePreviewQuotas(tx, stack)
	})
}

// Quotas returns all quotas with their current usage, sorted by stack name.
func Quotas(c *control.Control) []api.QuotaStatus {
	v, out := c.Visible(), []api.QuotaStatus{}
	for q := range v.Quotas.All() {
		out = append(out, orchestrator.QuotaStatus(v, q))
	}
	slices.SortFunc(out, func(a, b api.QuotaStatus) int { return strings.Compare(a.Stack, b.Stack) })
	return out
}

// Quota returns the quota of a stack.
func Quota(c *control.Control, stack string) (api.QuotaStatus, error) {
	v := c.Visible()
	q, ok := v.Quotas.One(store.ByName, stack)
	if !ok {
		return api.QuotaStatus{}, control.NotFound(api.KindQuota, stack)
	}
	return orchestrator.QuotaStatus(v, q), nil
}
