// Package secrets implements the secret and config operations of the cluster API.
package secrets

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Secrets and configs are stored in the same way, as a "file" with a name, labels and immutable data. They
// differ only in what clients are allowed to see.

// CreateSecret stores a new secret and returns its ID.
func CreateSecret(ctx context.Context, c *control.Control, spec swarm.SecretSpec) (string, error) {
	if err := serviceapi.SecretDriver(spec); err != nil {
		return "", err
	}
	return CreateFile(ctx, c, api.KindSecret, serviceapi.SecretSpec(spec))
}

// CreateConfig stores a new config and returns its ID.
func CreateConfig(ctx context.Context, c *control.Control, spec swarm.ConfigSpec) (string, error) {
	return CreateFile(ctx, c, api.KindConfig, spec)
}

// CreateFile stores a new secret or config, and returns its ID.
func CreateFile(ctx context.Context, c *control.Control, kind api.Kind, spec swarm.ConfigSpec) (string, error) {
	if err := resolveData(c, kind, nil, &spec); err != nil {
		return "", err
	}
	if err := serviceapi.ValidateFile(kind, &spec); err != nil {
		return "", err
	}
	free := func(v *store.View) error {
		if _, taken := v.Files(kind).One(store.ByName, spec.Name); taken {
			// Clients match on this text, including the rpc prefix, so it must not change.
			return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("rpc error: code = AlreadyExists desc = %s %s already exists", kind, spec.Name))
		}
		return nil
	}
	if err := free(c.View()); err != nil {
		return "", err // Fail early, before any data is written.
	}
	if id, err := reuseVersion(ctx, c, kind, spec, free); id != "" || err != nil {
		return id, err
	}
	f := serviceapi.NewFile(kind, spec)
	err := putFile(ctx, c, f, spec.Data, func(tx *store.Tx) error { return free(&tx.View) })
	return f.ID, err
}

// putFile writes a secret or config with its data. Chunks that do not fit into one transaction are written
// first. They have no effect until the final transaction, which writes the file, its last chunk and the
// changes that the function last makes.
func putFile(ctx context.Context, c *control.Control, f *api.File, data []byte, last func(tx *store.Tx) error) (err error) {
	if isProjectFiles(f.Of, &f.Spec) {
		if err := storeContent(ctx, c, f, data); err != nil {
			return err
		}
		return c.Update(ctx, func(tx *store.Tx) error {
			if err := last(tx); err != nil {
				return err
			}
			numberVersion(tx, f)
			return tx.Put(f)
		})
	}
	pieces := f.Split(data)
	defer func() {
		if err != nil && len(pieces) > 1 && !errdefs.IsUnknown(err) {
			dropChunks(ctx, c, f)
		}
	}()
	ahead, end := pieces[:len(pieces)-1], pieces[len(pieces)-1]
	for _, p := range ahead {
		if err := c.Store.Update(ctx, func(tx *store.Tx) error { return tx.Put(p) }); err != nil {
			return err
		}
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		if err := last(tx); err != nil {
			return err
		}
		for _, p := range ahead {
			if _, ok := tx.Chunks.Get(p.ID); !ok {
				return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("%s %s took too long to be written: try again", f.Of, f.Spec.Name))
			}
		}
		numberVersion(tx, f)
		if err := tx.Put(end); err != nil {
			return err
		}
		return tx.Put(f)
	})
}

// numberVersion gives a new version of a secret or config a number above those of all stored versions.
func numberVersion(tx *store.Tx, f *api.File) {
	for o := range tx.Files(f.Of).By(store.ByVersion, f.Spec.Name) {
		f.Number = max(f.Number, o.Number+1)
	}
}

// dropTime is the timeout for removing the chunks of a secret or config that could not be written.
const dropTime = 5 * time.Second

// dropChunks removes the chunks of a secret or config that could not be written. If that fails, CollectFiles
// removes the remaining chunks later.
func dropChunks(ctx context.Context, c *control.Control, f *api.File) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropTime)
	defer cancel()
	_ = c.Store.Update(ctx, func(tx *store.Tx) error { return deleteChunks(tx, f) })
}

func deleteChunks(tx *store.Tx, f *api.File) error {
	for _, id := range f.Pieces {
		if err := tx.Delete(api.KindChunk, id); err != nil {
			return err
		}
	}
	return nil
}

func deleteFile(tx *store.Tx, f *api.File) error {
	if err := deleteChunks(tx, f); err != nil {
		return err
	}
	return tx.Delete(f.Of, f.ID)
}

// Update implements Docker's update of a secret or config. Docker allows only label changes and rejects new
// data. shoal instead creates a new version, as Replace does, so that Docker's own client can deploy a stack
// with changed secrets or configs.
func Update(ctx context.Context, c *control.Control, kind api.Kind, ref string, version uint64, spec swarm.ConfigSpec) error {
	v := c.Visible()
	old, err := findFile(v, kind, ref)
	switch {
	case err != nil:
		return err
	case old.Version != version:
		return control.ErrOutOfSequence
	case spec.Name != old.Spec.Name && spec.Name != shownName(old):
		return control.Invalid("only updates to Labels are allowed")
	}
	other := spec.Data != nil && !hasData(v, old, spec.Data)
	switch {
	case other && spec.Templating == nil:
		spec.Templating = &swarm.Driver{} // The client sent a complete spec without a template driver, so remove the driver.
	case !other && spec.Templating != nil && !specs.Same(spec.Templating, old.Spec.Templating):
		spec.Data, other = fileData(v, old), true
	}
	if !other {
		return relabelFile(ctx, c, old, spec.Labels)
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	if _, err = replaceFile(ctx, c, old, spec, MoveOthers); errdefs.IsConflict(err) {
		return control.ErrOutOfSequence
	}
	return err
}

// relabelFile replaces the labels of a secret or config, unless it has changed since it was read.
func relabelFile(ctx context.Context, c *control.Control, old *api.File, labels map[string]string) error {
	if err := serviceapi.ValidateFileLabels(labels); err != nil {
		return err
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		now, ok := tx.Files(old.Of).Get(old.ID)
		if !ok {
			return control.NotFound(old.Of, old.Spec.Name)
		}
		if now.Version != old.Version {
			return control.ErrOutOfSequence
		}
		f := api.Clone(now)
		f.Spec.Labels = labels
		if f.Spec.Labels == nil {
			f.Spec.Labels = map[string]string{}
		}
		return tx.Put(f)
	})
}

// Remove removes a secret or config with all its versions, or a single old version. It fails if a service
// uses it. As in Swarm, a service's previous spec may still refer to it. A rollback to that spec then fails
// with an error that names the missing secret or config.
func Remove(ctx context.Context, c *control.Control, kind api.Kind, ref string) error {
	c.References.Lock() // No request may add a reference to the secret or config while it is being removed.
	defer c.References.Unlock()
	return c.Update(ctx, func(tx *store.Tx) error {
		f, err := findFile(c.Sees(&tx.View), kind, ref)
		if err != nil {
			return err
		}
		going := []*api.File{f}
		if !f.Retired {
			going = slices.Collect(tx.Files(kind).By(store.ByVersion, f.Spec.Name))
		}
		if users := usersOf(&tx.View, going); len(users) > 0 {
			services := "services"
			if len(users) == 1 {
				services = "service"
			}
			return control.Invalid("%s '%s' is in use by the following %s: %s", kind, shownName(f), services, strings.Join(users, ", "))
		}
		if isRetired, err := retireIfDown(tx, f); isRetired {
			return err
		}
		for _, f := range going {
			if err := deleteFile(tx, f); err != nil {
				return err
			}
		}
		return nil
	})
}

// usersOf returns the names of the services whose spec uses any of the given secrets or configs.
func usersOf(v *store.View, files []*api.File) []string {
	ids := map[string]bool{}
	for _, f := range files {
		ids[f.ID] = true
	}
	var names []string
	for s := range v.Services.All() {
		cert, named := strings.CutPrefix(s.Spec.Labels[api.HTTPLabel+".tls"], "secret:")
		if uses(&s.Spec, ids) || named && slices.ContainsFunc(files, func(f *api.File) bool { return f.Of == api.KindSecret && f.Spec.Name == cert }) {
			names = append(names, s.Spec.Name)
		}
	}
	slices.Sort(names)
	return names
}

func uses(spec *swarm.ServiceSpec, ids map[string]bool) bool {
	secrets, configs := api.FileIDs(spec.TaskTemplate.ContainerSpec)
	return slices.ContainsFunc(append(secrets, configs...), func(id string) bool { return ids[id] })
}

// GetSecret returns a secret by ID, name, NAME@VERSION or prefix of the ID, without its
// data.
func GetSecret(c *control.Control, ref string) (Secret, error) {
	f, err := findFile(c.Visible(), api.KindSecret, ref)
	if err != nil {
		return Secret{}, err
	}
	return dockerSecret(f), nil
}

// Spec returns the spec of a secret or config, without its data.
func Spec(c *control.Control, kind api.Kind, ref string) (swarm.ConfigSpec, error) {
	f, err := findFile(c.Visible(), kind, ref)
	if err != nil {
		return swarm.ConfigSpec{}, err
	}
	return f.Spec, nil
}

// GetConfig returns a config, including its data, by ID, name, NAME@VERSION or ID prefix.
func GetConfig(c *control.Control, ref string) (ConfigFile, error) {
	v := c.Visible()
	f, err := findFile(v, api.KindConfig, ref)
	if err != nil {
		return ConfigFile{}, err
	}
	return dockerConfig(v, f), nil
}

// Secrets returns the secrets that match the filters. If retired is true, it includes old versions. Docker's
// clients must not see old versions, because they remove each secret that is listed for a stack, and old
// versions are already removed together with their secret.
func Secrets(c *control.Control, f filters.Args, retired bool) ([]Secret, error) {
	files, err := listFiles(c.Visible(), api.KindSecret, f, retired, "names")
	out := []Secret{}
	for _, f := range files {
		out = append(out, dockerSecret(f))
	}
	return out, err
}

// Configs returns the configs that match the filters. If retired is true, it includes old versions.
func Configs(c *control.Control, f filters.Args, retired bool) ([]ConfigFile, error) {
	v := c.Visible()
	files, err := listFiles(v, api.KindConfig, f, retired)
	out := []ConfigFile{}
	for _, f := range files {
		out = append(out, dockerConfig(v, f))
	}
	return out, err
}

func listFiles(v *store.View, kind api.Kind, f filters.Args, retired bool, more ...string) ([]*api.File, error) {
	if err := control.CheckFilters(f, append(more, "name", "id", "label")...); err != nil {
		return nil, err
	}
	var out []*api.File
	for o := range v.Files(kind).All() {
		if control.IsSystemFile(o) {
			continue
		}
		if (retired || !o.Retired) && control.AnyPrefix(f, "name", shownName(o)) && control.AnyPrefix(f, "id", o.ID) &&
			control.AllLabels(f, "label", o.Spec.Labels) &&
			control.AnyValue(f, "names", func(n string) bool { return n == shownName(o) }) {
			out = append(out, o)
		}
	}
	return out, nil
}
