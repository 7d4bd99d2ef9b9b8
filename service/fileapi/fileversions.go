package fileapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/admission"
	"shoal/service/serviceapi"
	"shoal/service/specs"
)

// A secret or config never changes, neither in Docker's API nor here: the revision of a
// task thus shows what it was started with, and can be restored. To change one means to
// create another file with the same name, the next version, and to make services refer
// to it. For them this is an ordinary update, which follows their update settings and
// can be rolled back. The previous version is retired, and kept as long as something
// refers to it.

// Replacement is the result of Replace.
type Replacement struct {
	ID       string
	Version  uint64
	Services []string // names of the services that were moved to the new version
}

// Movers are the services that start to use a new version at once.
type Movers int

const (
	// MoveAll moves all services that use any version of the file.
	MoveAll Movers = iota
	// MoveOthers excludes the services of the file's own stack: its deployment is about
	// to update them, and so updates them only once.
	MoveOthers
)

// Replace gives a secret or config new data, and moves the services that use any
// version of it. Labels and template driver are kept if spec leaves them out. Unchanged
// data creates no version, but services with an older version are still moved, so that
// an interrupted call can be repeated.
func Replace(ctx context.Context, c *control.Control, kind api.Kind, ref string, spec swarm.ConfigSpec, movers Movers) (Replacement, error) {
	old, err := findFile(c.Visible(), kind, ref)
	if err != nil {
		return Replacement{}, err
	}
	return replaceFile(ctx, c, old, spec, movers)
}

// WouldReplace returns what Replace would do. An empty ID means that it would
// create a new version, used by the returned services. It reveals nothing else about
// the data.
func WouldReplace(c *control.Control, kind api.Kind, ref string, spec swarm.ConfigSpec) (Replacement, error) {
	v := c.View()
	old, err := findFile(c.Visible(), kind, ref)
	if err != nil {
		return Replacement{}, err
	}
	if err := completeFile(old, &spec); err != nil {
		return Replacement{}, err
	}
	if !newData(v, old, &spec) {
		return Replacement{ID: old.ID, Version: old.Number}, nil
	}
	all := slices.Collect(v.Files(kind).By(store.ByVersion, old.Spec.Name))
	next := &api.File{Of: kind, Spec: spec}
	users := slices.DeleteFunc(usersOf(v, all), func(name string) bool {
		s, ok := v.Services.One(store.ByName, name)
		return ok && !inScope(v, s, next)
	})
	newest := slices.MaxFunc(all, func(a, b *api.File) int { return cmp.Compare(a.Number, b.Number) }) // not old, after a rollback
	return Replacement{Version: newest.Number + 1, Services: users}, nil
}

// completeFile fills in what a spec leaves out, and validates it.
func completeFile(old *api.File, spec *swarm.ConfigSpec) error {
	if old.Retired {
		return control.Invalid("%s %s is an old version: name the newest, %s", old.Of, shownName(old), old.Spec.Name)
	}
	spec.Name = old.Spec.Name
	if spec.Labels == nil {
		spec.Labels = old.Spec.Labels
	}
	switch t := spec.Templating; {
	case t == nil:
		spec.Templating = old.Spec.Templating
	case t.Name == "":
		spec.Templating = nil // the client removed the driver
	}
	return serviceapi.ValidateFile(old.Of, spec)
}

func newData(v *store.View, old *api.File, spec *swarm.ConfigSpec) bool {
	return !bytes.Equal(fileData(v, old), spec.Data) || !specs.Same(spec.Templating, old.Spec.Templating)
}

// replaceFile replaces a file, if it has not changed since it was read.
func replaceFile(ctx context.Context, c *control.Control, old *api.File, spec swarm.ConfigSpec, movers Movers) (Replacement, error) {
	kind := old.Of
	if err := completeFile(old, &spec); err != nil {
		return Replacement{}, err
	}
	m := move{to: old, movers: movers, now: c.Now()}

	c.References.RLock() // the new version must not be removed before services use it
	defer c.References.RUnlock()
	var err error
	var moved []string
	switch {
	case newData(c.View(), old, &spec):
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
		return Replacement{}, fmt.Errorf("%s %s has a new version, but not all services use it yet, repeat this to move them: %w", kind, spec.Name, err)
	}
	return Replacement{ID: m.to.ID, Version: m.to.Number, Services: moved}, err
}

// move makes services use a version of a file.
type move struct {
	to     *api.File
	movers Movers
	now    time.Time
}

// begin retires the old version and moves as many services as fit into the same
// transaction: usually all of them.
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

// moveBudget limits how much of a transaction the moved services may fill.
const moveBudget = store.MaxTxn - 64<<10

func base64Size(n int) int { return (n + 2) / 3 * 4 }

// users moves services from other versions to the file, until the budget is spent; more
// reports whether some are left.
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
		n.Previous, n.PreviousRevision, n.UpdateStatus, n.Unchanged = &s.Spec, s.Revision, nil, false
		n.PreviousRequester = s.Requester
		n.JobStatus = specs.NextRun(s, m.now)
		raw, err := json.Marshal(&n.Spec)
		if err != nil {
			return nil, false, err
		}
		// A service is stored with two specs, and its revision with one.
		if budget -= 3*len(raw) + 8<<10; budget < 0 {
			return moved, true, nil
		}
		if err := errors.Join(serviceapi.UpdateRevision(tx, n, admission.NodeImages{}), tx.Put(n)); err != nil {
			return nil, false, err
		}
		moved = append(moved, n.Spec.Name)
	}
	return moved, false, nil
}

// inScope reports whether a service may use new data of a secret or config that it uses already: its
// name may belong to another stack by now, which brings data of its own.
func inScope(v *store.View, s *api.Service, f *api.File) bool {
	stack := f.Spec.Labels[api.StackLabel]
	if s.Scope().Owns(stack) || s.Scope().Allows(string(f.Of), f.Spec.Name) {
		return true
	}
	for old := range v.Files(f.Of).By(store.ByVersion, f.Spec.Name) {
		if old.Spec.Labels[api.StackLabel] == stack && usesVersion(&s.Spec, f.Of, map[string]bool{old.ID: true}) {
			return true // somebody allowed it the data of that stack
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
