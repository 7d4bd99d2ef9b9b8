package serviceapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
	"shoal/service/quota"
)

// SetQuota creates or changes the quota of a stack, which need not exist yet. It returns
// warnings about what exceeds it already.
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
		warnings = exceeding(service.QuotaStatus(&tx.View, q))
		if err := tx.Put(q); err != nil {
			return err
		}
		return service.UpdatePreviewQuotas(tx, q.Stack)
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
			return l, control.Invalid("invalid quota: ports %s: must begin with 1 at least, and not end before", r)
		}
	}
	l.Ports = slices.Clone(change.Ports)
	return l, nil
}

// exceeding says what a stack uses beyond its quota. It goes on to run.
func exceeding(s api.QuotaStatus) (warnings []string) {
	if over := quota.Exceeded(s.Limits, s.Used); over != "" {
		warnings = append(warnings, fmt.Sprintf("stack %s uses more already (%s): all of it goes on, and nothing more is accepted until it uses less", s.Stack, over))
	}
	for _, use := range s.Services {
		for _, port := range use.Ports {
			if len(s.Limits.Ports) > 0 && !quota.Allows(s.Limits.Ports, port) {
				warnings = append(warnings, fmt.Sprintf("service %s publishes port %d, which is not among %s: it keeps it", use.Name, port, api.PortRanges(s.Limits.Ports)))
			}
		}
	}
	if unknown := quota.Unknown(s); len(unknown) > 0 {
		warnings = append(warnings, fmt.Sprintf("the quota does not count CPUs or memory that a service neither reserves nor limits, until it is scaled up: %s", strings.Join(unknown, ", ")))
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
		return service.UpdatePreviewQuotas(tx, stack)
	})
}

// Quotas returns all quotas in order of their stacks, with what is used of them.
func Quotas(c *control.Control) []api.QuotaStatus {
	v, out := c.Visible(), []api.QuotaStatus{}
	for q := range v.Quotas.All() {
		out = append(out, service.QuotaStatus(v, q))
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
	return service.QuotaStatus(v, q), nil
}
