package secrets

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Secrets and configs are immutable, both in Docker's API and in shoal. A task's revision therefore records
// exactly what the task was started with, and can be restored. Changing a secret or config means creating a
// new version with the same name and pointing services at it. For the services, this is an ordinary update,
// which follows their update settings and can be rolled back. The previous version is marked as retired and
// is kept as long as something refers to it.

// Movers selects which services are switched to a new version of a secret or config immediately.
type Movers int

const (
	// MoveAll switches all services that use any version of the secret or config.
	MoveAll Movers = iota
	// MoveOthers skips the services in the stack that the secret or config belongs to. That stack's
	// deployment is about to update them, so this way they are updated only once.
	MoveOthers
)

// Replace creates a new version of a secret or config with new data, and switches all services that use any
// version of it to the new version. The labels and the template driver are kept if spec omits them. If the
// data is unchanged, no new version is created, but services that use an older version are still switched, so
// that an interrupted call can be repeated.
func Replace(
	ctx context.Context, c *control.Control, kind api.Kind, ref string, spec swarm.ConfigSpec, movers Movers,
) (endpoint.Replacement, error) {
	old, err := findFile(c.Visible(), kind, ref)
	if err != nil {
		return endpoint.Replacement{}, err
	}
	return replaceFile(ctx, c, old, spec, movers)
}

// WouldReplace is a dry run of Replace. An empty ID in the result means that Replace would create a new
// version, which the returned services would use. It reveals nothing else about the data.
func WouldReplace(c *control.Control, kind api.Kind, ref string, spec swarm.ConfigSpec) (endpoint.Replacement, error) {
	v := c.View()
	old, err := findFile(c.Visible(), kind, ref)
	if err != nil {
		return endpoint.Replacement{}, err
	}
	if err := completeFile(c, old, &spec); err != nil {
		return endpoint.Replacement{}, err
	}
	if !newData(v, old, &spec) {
		return endpoint.Replacement{ID: old.ID, Version: old.Number}, nil
	}
	// The dry run is for a deployment, which checks the services of its own stack with their new specs.
	if err := checkVariables(c, old, spec.Data, MoveOthers); err != nil {
		return endpoint.Replacement{}, err
	}
	all := slices.Collect(v.Files(kind).By(store.ByVersion, old.Spec.Name))
	next := &api.File{Of: kind, Spec: spec}
	users := slices.DeleteFunc(usersOf(v, all), func(name string) bool {
		s, ok := v.Services.One(store.ByName, name)
		return ok && !inScope(v, s, next)
	})
	// After a rollback, the current version is not the version with the highest number.
	newest := slices.MaxFunc(all, func(a, b *api.File) int { return cmp.Compare(a.Number, b.Number) })
	return endpoint.Replacement{Version: newest.Number + 1, Services: users}, nil
}

// completeFile fills in the fields that a spec omits from the existing secret or config, and validates the result.
func completeFile(c *control.Control, old *api.File, spec *swarm.ConfigSpec) error {
	if old.Retired {
		return control.Invalid("%s %s is an old version: specify the newest version, %s", old.Of, shownName(old), old.Spec.Name)
	}
	spec.Name = old.Spec.Name
	if spec.Labels == nil {
		spec.Labels = old.Spec.Labels
	}
	switch t := spec.Templating; {
	case t == nil:
		spec.Templating = old.Spec.Templating
	case t.Name == "":
		spec.Templating = nil // The client removed the template driver.
	}
	if err := resolveData(c, old.Of, old, spec); err != nil {
		return err
	}
	return serviceapi.ValidateFile(old.Of, spec)
}

func newData(v *store.View, old *api.File, spec *swarm.ConfigSpec) bool {
	return !hasData(v, old, spec.Data) || !specs.Same(spec.Templating, old.Spec.Templating)
}

// replaceFile creates a new version of a secret or config, unless it has changed since it was read.
func replaceFile(
	ctx context.Context, c *control.Control, old *api.File, spec swarm.ConfigSpec, movers Movers,
) (endpoint.Replacement, error) {
	kind := old.Of
	if err := completeFile(c, old, &spec); err != nil {
		return endpoint.Replacement{}, err
	}
	m := move{to: old, movers: movers, now: c.Now()}

	c.References.RLock() // The new version must not be removed before the services have been switched to it.
	defer c.References.RUnlock()
	var err error
	var moved []string
	switch {
	case newData(c.View(), old, &spec):
		if err := checkVariables(c, old, spec.Data, movers); err != nil {
			return endpoint.Replacement{}, err
		}
		m.to = serviceapi.NewFile(kind, spec)
		err = putFile(ctx, c, m.to, spec.Data, func(tx *store.Tx) error {
			var err error
			moved, err = m.begin(tx, old)
			return err
		})
	case !specs.Same(spec.Labels, old.Spec.Labels):
		err = relabelFile(ctx, c, old, spec.Labels)
	}
	for more := true; err == nil && more; {
		var some []string
		err = c.Update(ctx, func(tx *store.Tx) error {
			some, more, err = m.users(tx, moveBudget)
			return err
		})
		if err == nil {
			moved = append(moved, some...)
		}
	}
	slices.Sort(moved)
	if err != nil && m.to != old && len(moved) > 0 {
		return endpoint.Replacement{}, fmt.Errorf("%s %s has a new version, but not all services use it yet; "+
			"repeat the command to update the remaining services: %w", kind, spec.Name, err)
	}
	return endpoint.Replacement{ID: m.to.ID, Version: m.to.Number, Services: moved}, err
}

// move switches services to a specific version of a secret or config.
type move struct {
	to     *api.File
	movers Movers
	now    time.Time
}

// begin marks the old version as retired and switches as many services as fit into the same transaction,
// which is usually all of them.
func (m move) begin(tx *store.Tx, old *api.File) (moved []string, err error) {
	was, ok := tx.Files(old.Of).Get(old.ID)
	if !ok || was.Version != old.Version {
		return nil, errdefs.ErrConflict.WithMessage(fmt.Sprintf("%s %s was changed by another request in the meantime: try again", old.Of, old.Spec.Name))
	}
	was = api.Clone(was)
	was.Retired = true
	if err := tx.Put(was); err != nil {
		return nil, err
	}
	moved, _, err = m.users(tx, moveBudget-base64Size(api.ChunkSize))
	return moved, err
}

// moveBudget is the maximum number of bytes that the updated services may take up in one transaction.
const moveBudget = store.MaxTxn - 64<<10

func base64Size(n int) int { return (n + 2) / 3 * 4 }

// users switches services from other versions of the secret or config to the target version, until the size
// budget is used up. more reports whether any services remain.
func (m move) users(tx *store.Tx, budget int) (moved []string, more bool, err error) {
	ids := control.OtherVersions(&tx.View, m.to)
	stay := ""
	if m.movers == MoveOthers {
		stay = m.to.Spec.Labels[api.StackLabel]
	}
	for s := range tx.Services.All() {
		if !usesVersion(&s.Spec, m.to.Of, ids) || stay != "" && s.Spec.Labels[api.StackLabel] == stay || !inScope(&tx.View, s, m.to) {
			continue
		}
		n := api.Clone(s)
		n.Spec = specs.Copy(s.Spec)
		control.Repoint(n.Spec.TaskTemplate.ContainerSpec, m.to, ids)
		n.Previous, n.PreviousRevision, n.Unchanged = &s.Spec, s.Revision, false
		n.PreviousRequester = s.Requester
		n.JobStatus = specs.NextRun(s, m.now)
		raw, err := json.Marshal(&n.Spec)
		if err != nil {
			return nil, false, err
		}
		rollouts, err := json.Marshal(n.Rollouts)
		if err != nil {
			return nil, false, err
		}
		// A service that has the transaction to itself fits, even if the estimate is too high. It would otherwise never move.
		isAlone := budget == moveBudget
		// Count the spec three times: the service stores its current and previous spec, and its revision
		// stores a third copy. Both revisions record adopted settings, so the revision that it leaves may be written again.
		budget -= 3*len(raw) + min(3*len(raw), serviceapi.MaxLeftRevision*3/2) + len(rollouts) + 8<<10
		if budget < 0 && !isAlone {
			return moved, true, nil
		}
		if err := errors.Join(serviceapi.UpdateRevision(tx, n, admission.NodeImages{}, m.now.UTC()), tx.Put(n)); err != nil {
			return nil, false, err
		}
		moved = append(moved, n.Spec.Name)
	}
	return moved, false, nil
}

// inScope reports whether a service may get the new data of a secret or config that it already uses. The
// check is needed because the name may now belong to another stack, whose data the service must not receive.
func inScope(v *store.View, s *api.Service, f *api.File) bool {
	stack := f.Spec.Labels[api.StackLabel]
	if s.Scope().Owns(stack) || s.Scope().Allows(string(f.Of), f.Spec.Name) {
		return true
	}
	for old := range v.Files(f.Of).By(store.ByVersion, f.Spec.Name) {
		if old.Spec.Labels[api.StackLabel] == stack && usesVersion(&s.Spec, f.Of, map[string]bool{old.ID: true}) {
			return true // The service has already been allowed to use that stack's data.
		}
	}
	return false
}

func usesVersion(spec *swarm.ServiceSpec, kind api.Kind, ids map[string]bool) bool {
	secrets, configs := api.FileIDs(spec.TaskTemplate.ContainerSpec)
	used := secrets
	if kind == api.KindConfig {
		used = configs
	}
	return slices.ContainsFunc(used, func(id string) bool { return ids[id] })
}
