// Package serviceapi implements the cluster API operations on services and their tasks.
package serviceapi

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Create stores a new service and returns its ID. registryAuth is the
// X-Registry-Auth header; "" for none.
func Create(ctx context.Context, c *control.Control, spec swarm.ServiceSpec, registryAuth string) (string, error) {
	if err := validateAuth(registryAuth); err != nil {
		return "", err
	}
	ch := newService(spec, registryAuth)
	if err := changeService(ctx, c, ch); err != nil {
		return "", err
	}
	return ch.id, nil
}

func nameFree(v *store.View, name string) error {
	if _, taken := v.Services.One(store.ByName, name); taken {
		return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("name conflicts with an existing object: service %s already exists", name))
	}
	return nil
}

// Update replaces the spec of a service, or rolls it back.
func Update(ctx context.Context, c *control.Control, ref string, u UpdateRequest) error {
	if err := validateAuth(u.RegistryAuth); err != nil {
		return err
	}
	return changeService(ctx, c, &change{ref: ref, UpdateRequest: u})
}

// SpecAt returns the spec that a client has read with the given version of a service. It fails like Update if the
// spec has changed since.
func SpecAt(c *control.Control, ref string, version uint64) (swarm.ServiceSpec, error) {
	v := c.Visible()
	s, err := control.FindService(v, ref)
	if err != nil {
		return swarm.ServiceSpec{}, err
	}
	if !c.Store.SameSpecSince(s, version) {
		return swarm.ServiceSpec{}, control.ErrOutOfSequence
	}
	return serviceSpec(v, s, s.Spec), nil
}

// Remove removes a service and its canary, if there is one. The orchestrator then removes their tasks and revisions.
func Remove(ctx context.Context, c *control.Control, ref string) error {
	return changeService(ctx, c, &change{ref: ref, remove: true})
}

func removeService(tx *store.Tx, s *api.Service) error {
	for _, c := range slices.Collect(tx.Services.By(store.ByCanary, s.Spec.Name)) {
		if err := tx.Delete(api.KindService, c.ID); err != nil {
			return err
		}
	}
	return tx.Delete(api.KindService, s.ID)
}

// Get returns a service by ID, name or prefix of the ID. withDefaults fills in the
// defaults that the spec leaves out.
func Get(c *control.Control, ref string, withDefaults bool) (swarm.Service, error) {
	s, err := GetWithReason(c, ref, withDefaults)
	return s.Service, err
}

// GetWithReason returns a service by ID, name or ID prefix, like Get, together with the reason for its update status.
func GetWithReason(c *control.Control, ref string, withDefaults bool) (api.ServiceWithReason, error) {
	v := c.Visible()
	s, err := control.FindService(v, ref)
	if err != nil {
		return api.ServiceWithReason{}, err
	}
	out := dockerService(c, v, s)
	out.Route, out.Rollouts = routeapi.Health(v, s).Status(), s.Rollouts
	if withDefaults {
		out.Spec = specs.WithDefaults(out.Spec)
	}
	return out, nil
}

// List returns the services that match the filters, with counts of their tasks if
// status is set.
func List(c *control.Control, f filters.Args, status bool) ([]swarm.Service, error) {
	found, err := ListWithReasons(c, f, status)
	if err != nil {
		return nil, err
	}
	services := make([]swarm.Service, len(found))
	for i := range found {
		services[i] = found[i].Service
	}
	return services, nil
}

// ListWithReasons returns the services that match the filters, like List, each with the reason for its update status.
func ListWithReasons(c *control.Control, f filters.Args, status bool) ([]api.ServiceWithReason, error) {
	if err := control.CheckFilters(f, "name", "id", "label", "mode", "runtime"); err != nil {
		return nil, err
	}
	v := c.Visible()
	services := []api.ServiceWithReason{}
	for s := range v.Services.All() {
		if !control.AnyPrefix(f, "name", s.Spec.Name) || !control.AnyPrefix(f, "id", s.ID) ||
			!c.MatchesServiceLabels(f, routeapi.WithoutMark(v, s, s.Spec).Labels) ||
			!control.AnyValue(f, "mode", func(m string) bool { return slices.Contains(modeNames(s.Spec.Mode), m) }) ||
			!control.AnyValue(f, "runtime", func(r string) bool { return r == string(swarm.RuntimeContainer) }) {
			continue
		}
		out := dockerService(c, v, s)
		if status {
			out.ServiceStatus = serviceStatus(v, s)
		}
		services = append(services, out)
	}
	return services, nil
}

// fillEndpoint sets a service's ports. VIPs are left unchanged: the orchestrator
// allocates them.
func fillEndpoint(v *store.View, s, old *api.Service, busy orchestrator.BusyPorts) error {
	if (api.PublishesIngress(&s.Spec) || s.Spec.Labels[api.HTTPLabel] != "") && v.Ingress() == nil {
		return errdefs.ErrFailedPrecondition.WithMessage("service needs ingress network, but no ingress network is present")
	}
	if err := checkHostPorts(v, &s.Spec); err != nil {
		return err
	}
	ports, err := orchestrator.PlanPorts(v, s.ID, s.Spec.EndpointSpec, old, busy, orchestrator.PortsOfStack(v, s))
	if err != nil {
		return err
	}
	s.Endpoint.Spec = *s.Spec.EndpointSpec
	s.Endpoint.Ports = ports
	return nil
}

// validateAuth checks that an X-Registry-Auth header is a base64url-encoded JSON object, which is the form
// that clients send.
func validateAuth(header string) error {
	if header == "" {
		return nil
	}
	if len(header) > control.MaxAuth {
		return control.Invalid("invalid X-Registry-Auth header: longer than %d bytes", control.MaxAuth)
	}
	raw, err := base64.URLEncoding.DecodeString(header)
	if err != nil {
		raw, err = base64.RawURLEncoding.DecodeString(header)
	}
	var object map[string]any
	if err != nil || json.Unmarshal(raw, &object) != nil {
		return control.Invalid("invalid X-Registry-Auth header: must be a base64url-encoded JSON object")
	}
	return nil
}

func validateAuthFrom(from string, s *api.Service) error {
	switch from {
	case "", swarm.RegistryAuthFromSpec:
		return nil
	case swarm.RegistryAuthFromPreviousSpec:
		if s.Previous == nil {
			return control.Invalid("service does not have a previous spec")
		}
		return nil
	}
	return control.Invalid("unsupported registryAuthFrom value")
}
