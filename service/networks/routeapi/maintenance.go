package routeapi

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// These limits keep the setting small, because every node gets it for each service.
const (
	maxMessage = 2000
	maxAllowed = 100
)

// BeginMaintenance puts a stack or a service into maintenance mode, or replaces the settings of that mode.
func BeginMaintenance(ctx context.Context, c *control.Control, name string, m api.HTTPMaintenance) error {
	switch {
	case len(m.Message) > maxMessage:
		return control.Invalid("the message has %d bytes: the limit is %d", len(m.Message), maxMessage)
	case m.RetryAfter < 0:
		return control.Invalid("invalid RetryAfter %d: must not be negative", m.RetryAfter)
	case len(m.Allow) > maxAllowed:
		return control.Invalid("the list of allowed clients has %d entries: the limit is %d", len(m.Allow), maxAllowed)
	case slices.Contains(m.Allow, netip.Prefix{}):
		return control.Invalid("the list of allowed clients has an empty entry: use subnets such as 192.0.2.7/32")
	}
	services, isStack, err := findServices(c, name)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(services, func(s *api.Service) bool { return api.RoutesHTTP(s.Spec.Labels) }) {
		return errdefs.ErrFailedPrecondition.WithMessage(name + " has no HTTP routes, and maintenance mode does not close published ports")
	}
	m.IsForStack = isStack
	return setMaintenance(ctx, c, services, &m)
}

// EndMaintenance ends the maintenance mode of a stack or a service, also while "down" has removed it.
func EndMaintenance(ctx context.Context, c *control.Control, name string) error {
	services, isStack, notFound := findServices(c, name)
	if notFound == nil && !isStack {
		name = services[0].Spec.Name
	}
	if err := setMaintenance(ctx, c, services, nil); err != nil {
		return err
	}
	if wasKept, err := endKeptMaintenance(ctx, c, name); wasKept || err != nil {
		return err
	}
	return notFound
}

// endKeptMaintenance deletes the mode that "down" has recorded for a stack or a service, and reports whether there was one.
func endKeptMaintenance(ctx context.Context, c *control.Control, name string) (wasKept bool, err error) {
	for s := range c.View().StoredStacks.All() {
		isNamed := s.Maintenance != nil && (s.Stack == name || s.Maintenance.Services[name] != nil)
		if !isNamed || !c.Grant().May(access.Read, access.Services, s.Stack) {
			continue
		}
		if err := c.May(access.Update, access.Services, "", s.Stack); err != nil {
			return true, err
		}
		return true, c.Store.Update(ctx, func(tx *store.Tx) error {
			if s.Stack == name {
				return releases.ForgetMaintenance(tx, name)
			}
			return releases.EditMaintenance(tx, s.Stack, func(kept *api.KeptMaintenance) { delete(kept.Services, name) })
		})
	}
	return false, nil
}

// findServices returns the services of the stack with a name, or else the service with that name or ID.
func findServices(c *control.Control, name string) (services []*api.Service, isStack bool, err error) {
	v := c.Visible()
	if services = slices.Collect(v.Services.By(store.ByStack, name)); len(services) > 0 {
		return services, true, nil
	}
	s, ok := v.Services.One(store.ByName, name)
	if !ok {
		s, ok = v.Services.Get(name)
	}
	if !ok {
		return nil, false, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("no such stack or service: %.200s", name))
	}
	return []*api.Service{s}, false, nil
}

// setMaintenance writes each service on its own, because a large stack does not fit into one Raft entry.
func setMaintenance(ctx context.Context, c *control.Control, services []*api.Service, m *api.HTTPMaintenance) error {
	for _, found := range services {
		err := c.Update(ctx, func(tx *store.Tx) error {
			s, ok := tx.Services.Get(found.ID)
			if !ok || reflect.DeepEqual(s.Maintenance, m) {
				return nil
			}
			s = api.Clone(s)
			s.Maintenance = m
			return tx.Put(s)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// StackMaintenance returns the maintenance mode for a new service of a stack, or nil.
func StackMaintenance(v *store.View, stack, service string) *api.HTTPMaintenance {
	if stack == "" {
		return nil
	}
	kept := cmp.Or(releases.Stack(v, stack).Maintenance, &api.KeptMaintenance{})
	ofStack := kept.Stack
	for s := range v.Services.By(store.ByStack, stack) {
		if s.Maintenance != nil && s.Maintenance.IsForStack {
			return cmp.Or(kept.Services[service], s.Maintenance)
		}
		if s.Spec.Name != service && s.Maintenance == nil {
			ofStack = nil // The services that exist are more recent than the record.
		}
	}
	return cmp.Or(kept.Services[service], ofStack)
}

// CheckPages refuses labels for error and maintenance pages that name no usable config.
func CheckPages(v *store.View, s *api.Service) error {
	for _, label := range []string{api.ErrorPageLabel, api.MaintenancePageLabel} {
		value := s.Spec.Labels[label]
		if value == "" {
			continue
		}
		ref := api.PageConfig(&s.Spec, label)
		if ref == nil {
			return control.Invalid("label %s=%s: the service has no config with this name or target path: "+
				"add the page to the service's configs", label, value)
		}
		if config, ok := v.Configs.Get(ref.ConfigID); ok && config.Size > api.MaxPageSize {
			return control.Invalid("label %s=%s: the config has %d bytes, and the limit for a page is %d", label, value, config.Size, api.MaxPageSize)
		}
	}
	return nil
}
