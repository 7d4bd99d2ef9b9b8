package stack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/compose"
	"shoal/cli/registry"
	"shoal/internal/api"
	"shoal/internal/secret"
)

// Both deployments and plans are checked before anything is created: a deployment must not fail halfway.

// check returns what the cluster would reject, with the lines in the files.
func (d *deployment) check(ctx context.Context) error {
	wrong := []error{d.externalNetworks(ctx), d.newObjects(ctx)}
	secrets, configs, err := ObjectIDs(ctx, d.CLI)
	if err != nil {
		return err
	}
	wrong = append(wrong, d.externalFiles(secrets, configs))
	return errors.Join(wrong...)
}

// externalNetworks checks that external networks exist. The engine's predefined ones exist on every node.
func (d *deployment) externalNetworks(ctx context.Context) error {
	var wrong error
	for _, name := range d.stack.External {
		if own, ok := api.Predefined(name); ok {
			d.networks[name] = own.ID
			continue
		}
		if !container.NetworkMode(name).IsUserDefined() {
			continue
		}
		found, err := d.Client.NetworkInspect(ctx, name, network.InspectOptions{Scope: "swarm"})
		switch {
		case errdefs.IsNotFound(err):
			wrong = errors.Join(wrong, d.stack.ErrorAt("network", name, "network %q is declared as external, but could not be found. You need to create a swarm-scoped network before the stack is deployed", name))
		case err != nil:
			return err
		case found.Scope != "swarm":
			wrong = errors.Join(wrong, d.stack.ErrorAt("network", name, "network %q is declared as external, but it is not in the right scope: %q instead of \"swarm\"", name, found.Scope))
		}
		d.networks[name] = found.ID
	}
	return wrong
}

// newObjects checks the networks, secrets and configs to create, and that no network's name is taken.
func (d *deployment) newObjects(ctx context.Context) error {
	all, err := d.Client.NetworkList(ctx, network.ListOptions{})
	if err != nil {
		return err
	}
	var wrong []error
	var missing []network.CreateRequest
	for _, n := range d.stack.Networks {
		i := slices.IndexFunc(all, func(o network.Summary) bool { return o.Scope == "swarm" && o.Name == n.Name })
		switch {
		case i < 0:
			missing = append(missing, network.CreateRequest{Name: n.Name, CreateOptions: n.Options})
		case all[i].Labels[compose.LabelNamespace] != d.stack.Name:
			wrong = append(wrong, d.stack.ErrorAt("network", n.Name, "network with name %s already exists, and is not of this stack: choose another name, or declare it as external", n.Name))
		default:
			d.networks[n.Name] = all[i].ID
		}
	}
	d.created = api.NewObjects{Networks: missing}
	questions := []api.NewObjects{{Networks: missing}}
	for _, o := range d.stack.Secrets { // one per request, as they may be large
		questions = append(questions, api.NewObjects{Secrets: []swarm.SecretSpec{o}})
		o.Data = nil
		d.created.Secrets = append(d.created.Secrets, o)
	}
	for _, o := range d.stack.Configs {
		questions = append(questions, api.NewObjects{Configs: []swarm.ConfigSpec{o}})
		o.Data = nil
		d.created.Configs = append(d.created.Configs, o)
	}
	for _, objects := range questions {
		var refused []api.Refusal
		err := d.Ask(ctx, http.MethodPost, "/shoal/objects/preview", objects, &refused)
		if errdefs.IsNotFound(err) { // an older leader lacks this route
			break
		}
		if err != nil {
			return err
		}
		for _, r := range refused {
			wrong = append(wrong, d.stack.ErrorAt(string(r.Kind), r.Name, "%s %s: %s", r.Kind, r.Name, r.Reason))
		}
	}
	return errors.Join(wrong...)
}

// externalFiles checks that the secrets and configs exist that the stack uses but does not create.
func (d *deployment) externalFiles(secrets, configs map[string]string) error {
	var wrong []error
	need := func(kind, name string, there map[string]string) {
		if there[name] == "" && !d.stack.Makes(kind, name) {
			there[name] = "told"
			wrong = append(wrong, d.stack.ErrorAt(kind, name, "%s %q is declared as external, but could not be found (make it with \"shoal %[1]s create %[2]s FILE\")", kind, name))
		}
	}
	for _, service := range d.stack.Services {
		for _, r := range service.Spec.TaskTemplate.ContainerSpec.Secrets {
			need("secret", r.SecretName, secrets)
		}
		for _, r := range service.Spec.TaskTemplate.ContainerSpec.Configs {
			need("config", r.ConfigName, configs)
		}
	}
	return errors.Join(wrong...)
}

// preview has the cluster check the services that would change.
func (d *deployment) preview(ctx context.Context, prune bool) error {
	secrets, configs, err := ObjectIDs(ctx, d.CLI)
	if err != nil {
		return err
	}
	order, err := d.stack.Order()
	if err != nil {
		return err
	}
	var wishes []api.PreviewRequest
	for name, had := range d.had {
		if prune && !d.stack.Has(name) {
			wishes = append(wishes, removal(had))
		}
	}
	for _, service := range order {
		spec, had := copyOf(service.Spec), d.had[service.Spec.Name]
		InsertIDs(&spec, secrets, configs, d.networks)
		if had.ID != "" {
			keepImage(&spec, had.Spec)
			if spec, _ = compose.Keep(spec, had.Spec); len(compose.Differences(had.Spec, spec)) == 0 {
				continue
			}
		}
		wish := api.PreviewRequest{ID: had.ID, Spec: spec}
		if d.auth {
			auth, err := registry.Auth(ctx, spec.TaskTemplate.ContainerSpec.Image)
			if err != nil {
				return err
			}
			wish.RegistryAuth = secret.New(auth)
		}
		wishes = append(wishes, wish)
	}
	previews, err := d.previews(ctx, wishes)
	if err != nil {
		return err
	}
	var wrong []error
	for i, p := range previews {
		if name := wishes[i].Spec.Name; p.Refused != "" {
			wrong = append(wrong, d.stack.ErrorAt("service", name, "service %s: %s", name, p.Refused))
		}
	}
	return errors.Join(wrong...)
}

// removal is the request to remove a service.
func removal(s swarm.Service) api.PreviewRequest {
	return api.PreviewRequest{ID: s.ID, Remove: true, Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: s.Spec.Name}}}
}

// previews asks what the cluster would do with requests that follow the creation of the stack's other objects.
func (d *deployment) previews(ctx context.Context, wishes []api.PreviewRequest) (previews []api.Preview, err error) {
	if len(wishes) == 0 {
		return nil, nil
	}
	wishes[0].New = &d.created
	if err := tooMany(wishes); err != nil {
		return nil, err
	}
	err = d.Ask(ctx, http.MethodPost, "/shoal/preview", wishes, &previews)
	if errdefs.IsNotImplemented(err) { // an older leader checks services without new objects
		for i := range wishes {
			wishes[i].New, wishes[i].RegistryAuth = nil, secret.Value{}
			if !wishes[i].Remove {
				wishes[i].Spec = d.withoutNew(wishes[i].Spec)
			}
		}
		err = d.Ask(ctx, http.MethodPost, "/shoal/preview", wishes, &previews)
	}
	if err == nil && len(previews) != len(wishes) {
		err = fmt.Errorf("asked about %d services, and was told of %d", len(wishes), len(previews))
	}
	return previews, err
}

// tooMany returns an error if the cluster would refuse to look at so many changes at once. They cannot be split into
// several requests: one service may take what another gives up.
func tooMany(wishes []api.PreviewRequest) error {
	const remedy = "deploy some of the services first, with a file that has only those, or make several stacks"
	if n := len(wishes); n > api.MaxPreviews {
		return fmt.Errorf("%d services of the stack change, and at most %d can at once: %s", n, api.MaxPreviews, remedy)
	}
	body, err := json.Marshal(wishes)
	if err == nil && len(body) > api.MaxBody {
		err = fmt.Errorf("the specs of the %d services that change have %.1f MiB, and at most %d can be sent at once: %s", len(wishes), float64(len(body))/(1<<20), api.MaxBody>>20, remedy)
	}
	return err
}

// withoutNew returns a spec without references to objects that do not exist yet.
func (d *deployment) withoutNew(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec = copyOf(spec)
	task := &spec.TaskTemplate
	task.ContainerSpec.Secrets = slices.DeleteFunc(task.ContainerSpec.Secrets, func(r *swarm.SecretReference) bool { return r.SecretID == r.SecretName })
	task.ContainerSpec.Configs = slices.DeleteFunc(task.ContainerSpec.Configs, func(r *swarm.ConfigReference) bool { return r.ConfigID == r.ConfigName })
	task.Networks = slices.DeleteFunc(slices.Clone(task.Networks), func(a swarm.NetworkAttachmentConfig) bool {
		return slices.ContainsFunc(d.created.Networks, func(n network.CreateRequest) bool { return n.Name == a.Target })
	})
	return spec
}

// copyOf copies a spec, including the lists that its caller changes.
func copyOf(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if spec.TaskTemplate.Placement != nil {
		placement := *spec.TaskTemplate.Placement
		spec.TaskTemplate.Placement = &placement
	}
	box := *spec.TaskTemplate.ContainerSpec
	box.Secrets, box.Configs = slices.Clone(box.Secrets), slices.Clone(box.Configs)
	spec.TaskTemplate.ContainerSpec = &box
	return spec
}
