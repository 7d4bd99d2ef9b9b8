package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/url"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// settingsArea returns the page on which users change a service, and an action for each of its forms.
func settingsArea() area {
	return area{
		pages: map[string]page{
			"/services/{name}/settings": {template: "settings", title: "Settings", section: "overview", load: settings, static: true},
		},
		actions: map[string]action{
			"set-image":       settingAction("image", editImage),
			"set-variables":   settingAction("variables", editVariables),
			"set-replicas":    settingAction("replicas", editReplicas),
			"set-autoscaling": settingAction("autoscaling", editAutoscaling),
			"set-resources":   settingAction("resources", editResources),
			"set-domains":     settingAction("domains", editDomains),
		},
	}
}

func settingAction(subject string, edit specEdit) action {
	return action{
		needs: "update service", label: "Apply", command: "service update {service}", title: "Change the " + subject + " of {service}?",
		plan: edit.plan, run: edit.run, next: "services/{service}",
	}
}

// settingsPage is the data for the settings of a service.
type settingsPage struct {
	Name, Stack, Image string
	// Base identifies the spec that the forms show.
	Base      string
	Spec      swarm.ServiceSpec
	Variables []variableField
	Resources []resourceField
	Git       *api.GitStatus
}

// Label returns the value of a label in a form that fits into a one-line field.
func (p settingsPage) Label(name string) string { return line(p.Spec.Labels[name]) }

func settings(v *visit) (any, error) {
	s, _, err := v.conn.ServiceInspectWithRaw(v.Context(), v.name(), swarm.ServiceInspectOptions{})
	if err != nil {
		return nil, err
	}
	p := settingsPage{Name: s.Spec.Name, Stack: s.Spec.Labels[api.StackLabel], Base: specHash(s.Spec), Spec: s.Spec}
	container := cmp.Or(s.Spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
	p.Image, p.Variables, p.Resources = container.Image, variableFields(container.Env), resourceFields(&p.Spec)
	if name := withoutDigest(p.Image); strings.LastIndex(name, ":") > strings.LastIndex(name, "/") {
		p.Image = name // An image without a tag needs its digest.
	}
	p.Git, err = v.gitStatus(p.Stack)
	return p, err
}

// specHash identifies a spec. It ignores the number of replicas, which the autoscaler may change at any time.
func specHash(spec swarm.ServiceSpec) string {
	spec.Mode.Replicated = nil
	raw, _ := json.Marshal(spec) // The spec was decoded from JSON.
	sum := sha256.Sum256(raw)
	return hex.EncodeToString(sum[:16])
}

var errStaleForm = errdefs.ErrConflict.WithMessage(
	"the service or its image has changed in the meantime: reload the service's page, and try again")

// apply returns a copy of a spec with the form's changes. It fails if the form shows another version of the spec.
func (edit specEdit) apply(ctx context.Context, c manage.Client, form url.Values, current swarm.ServiceSpec) (
	spec swarm.ServiceSpec, flags []string, err error,
) {
	if form.Get("base") != specHash(current) {
		return spec, nil, errStaleForm
	}
	if spec, err = copySpec(current); err != nil {
		return spec, nil, err
	}
	if flags, err = edit(form, &spec); err != nil {
		return spec, nil, err
	}
	had, wanted := current.TaskTemplate.ContainerSpec.Image, spec.TaskTemplate.ContainerSpec.Image
	if wanted == had {
		return spec, flags, nil
	}
	if !api.IsBuilt(wanted) {
		warnings, err := deploy.RepinImage(ctx, c.Docker, c.Cluster, &spec.TaskTemplate, had, "")
		if err != nil {
			return spec, nil, err
		}
		for _, warning := range warnings {
			c.OnWarning(warning)
		}
	}
	return spec, flags, nil
}

func copySpec(spec swarm.ServiceSpec) (copied swarm.ServiceSpec, err error) {
	raw, err := json.Marshal(spec)
	if err == nil {
		err = json.Unmarshal(raw, &copied)
	}
	return copied, err
}

func (edit specEdit) plan(v *visit, c *confirmation) error {
	current, err := v.cluster.ServiceWithReason(v.Context(), c.Fields.Get("service"))
	if err != nil {
		return err
	}
	client := manage.Client{Docker: v.conn, Cluster: v.cluster, OnWarning: func(text string) { c.Warnings = append(c.Warnings, text) }}
	spec, flags, err := edit.apply(v.Context(), client, c.Fields, current.Spec)
	if err != nil {
		return err
	}
	c.Command = "shoal service update"
	for _, word := range append(flags, spec.Name) {
		c.Command += " " + commandWord(word)
	}
	c.Fields.Set("planned", specHash(spec))
	return c.planUpdate(v, current, spec)
}

// run updates the service to exactly the spec whose plan the user has confirmed.
func (edit specEdit) run(ctx context.Context, o *operation) error {
	_, _, err := o.ChangeService(ctx, o.service(), &swarm.ServiceUpdateOptions{}, func(now *swarm.Service) (_ string, err error) {
		now.Spec, _, err = edit.apply(ctx, o.Client, o.form, now.Spec)
		if err == nil && specHash(now.Spec) != o.form.Get("planned") {
			err = errStaleForm
		}
		return "", err
	})
	return o.report("The update of "+o.service()+" has started.", err)
}
