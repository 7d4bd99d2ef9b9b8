package planner

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// newVersionMark is placeholder data that tells the cluster's dry run that a secret or config will get a new
// version, so that services are checked with that version. Any data works as the placeholder.
const newVersionMark = "new"

// planSecrets adds the stack's secrets to the plan.
func (p *planner) planSecrets() {
	for _, o := range p.stack.Secrets {
		op := Operation{Verb: VerbCreate, StackObject: api.StackObject{Kind: api.KindSecret, Name: o.Name, ID: p.result.IDs.Secrets[o.Name]}, Secret: &o}
		ahead := o
		ahead.Data = nil
		i := slices.IndexFunc(p.state.Secrets, func(e swarm.Secret) bool { return e.Spec.Name == o.Name })
		if i < 0 {
			p.result.add(op, Create)
			p.created.Secrets = append(p.created.Secrets, ahead)
			continue
		}
		users, isNew := p.state.NewVersions[o.Name]
		if isNew {
			ahead.Data = []byte(newVersionMark)
		}
		p.created.Secrets = append(p.created.Secrets, ahead)
		op.Verb = VerbUpdate
		change := cmp.Or(p.FileChanges[o.Name], "content changed")
		switch {
		case len(users) > 0:
			p.result.add(op, Replace, change+", used by "+strings.Join(users, ", "))
		case isNew:
			p.result.add(op, InPlace, change+", and no service uses it")
		case !maps.Equal(p.state.Secrets[i].Spec.Labels, o.Labels):
			p.result.add(op, InPlace, "labels")
		default:
			op.Verb = VerbResend
			p.result.add(op, Unchanged)
		}
	}
}

func (p *planner) planConfigs() {
	for _, o := range p.stack.Configs {
		op := Operation{Verb: VerbUpdate, StackObject: api.StackObject{Kind: api.KindConfig, Name: o.Name, ID: p.result.IDs.Configs[o.Name]}, Config: &o}
		ahead := o
		ahead.Data = nil
		i := slices.IndexFunc(p.state.Configs, func(e swarm.Config) bool { return e.Spec.Name == o.Name })
		switch {
		case i < 0:
			op.Verb = VerbCreate
			p.result.add(op, Create)
		case !bytes.Equal(p.state.Configs[i].Spec.Data, o.Data) && !masking.IsMask(p.state.Configs[i].Spec.Data):
			ahead.Data = []byte(newVersionMark)
			p.result.add(op, Replace, "content changed")
		case templateDriver(p.state.Configs[i].Spec) != templateDriver(o):
			ahead.Data = []byte(newVersionMark)
			p.result.add(op, Replace, "template driver changed")
		case !maps.Equal(p.state.Configs[i].Spec.Labels, o.Labels):
			p.result.add(op, InPlace, "labels")
		default:
			op.Verb = VerbResend
			p.result.add(op, Unchanged)
		}
		p.created.Configs = append(p.created.Configs, ahead)
	}
}

// usesNewVersion reports whether a service uses a secret or config that gets a new version.
func (p *planner) usesNewVersion(spec swarm.ServiceSpec) bool {
	box := spec.TaskTemplate.ContainerSpec
	for _, o := range p.created.Secrets {
		refers := func(r *swarm.SecretReference) bool { return r.SecretName == o.Name }
		if len(o.Data) > 0 && slices.ContainsFunc(box.Secrets, refers) {
			return true
		}
	}
	for _, o := range p.created.Configs {
		refers := func(r *swarm.ConfigReference) bool { return r.ConfigName == o.Name }
		if len(o.Data) > 0 && slices.ContainsFunc(box.Configs, refers) {
			return true
		}
	}
	return false
}

// describeNewVersionUsers shows that a new version of a secret or config replaces the tasks of the services that use it,
// although their specs may stay the same.
func (p *planner) describeNewVersionUsers() {
	users := map[string]bool{}
	for _, op := range p.result.Operations {
		if op.Service != nil && op.ID != "" && p.usesNewVersion(op.Service.Spec) {
			users[op.Name] = true
		}
	}
	for i, c := range p.result.Changes {
		if c.Kind == string(api.KindService) && users[c.Name] {
			p.result.Changes[i].Action = Replace
		}
	}
}

// templateDriver returns the name of a config's template driver, or "" if it has none.
func templateDriver(spec swarm.ConfigSpec) string {
	if spec.Templating == nil {
		return ""
	}
	return spec.Templating.Name
}

// FileSpec returns the spec that replaces the data, labels and template driver of a secret or config by exactly those in
// the stack's files.
func (op Operation) FileSpec() (spec swarm.ConfigSpec) {
	if s := op.Secret; s != nil {
		spec = swarm.ConfigSpec{Annotations: s.Annotations, Data: s.Data, Templating: s.Templating}
	} else {
		spec = *op.Config
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	if spec.Templating == nil {
		spec.Templating = &swarm.Driver{} // An empty driver removes the current template driver, whereas nil would keep it.
	}
	return spec
}

// askAboutEmptiedFiles adds a question for each directory of writable project files that becomes empty. Its files may be
// part of a database that only another checkout has.
func (p *planner) askAboutEmptiedFiles() {
	for _, op := range p.result.Operations {
		if op.Secret == nil || op.Verb == VerbResend || !slices.Contains(p.EmptyArchives, op.Name) {
			continue
		}
		path := op.Secret.Labels[api.ProjectPathLabel]
		text := path + " is empty here, but was deployed with files: containers would keep only the files that they have written there. " +
			`Deploy from a checkout that has the files. To remove them, add "x-shoal-paths: {` + path + `: files}"`
		p.result.addQuestions(api.Question{Kind: api.QuestionReplaceData, Subject: path, Text: text})
	}
}
