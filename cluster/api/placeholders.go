package api

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// Placeholders are what templates in a service's spec may refer to, such as
// {{.Service.Name}}. The names are Docker Swarm's; Node.Labels is an addition.
type Placeholders struct {
	Service struct {
		ID, Name string
		Labels   map[string]string
	}
	Node struct {
		ID, Hostname string
		Platform     struct{ Architecture, OS string }
		Labels       map[string]string
	}
	Task struct{ ID, Name, Slot string }
}

// PlaceholdersOf returns the template placeholder values for a task with the given spec. n is nil if the
// task's node is unknown.
func PlaceholdersOf(spec *swarm.ServiceSpec, t *Task, n *Node) *Placeholders {
	v := &Placeholders{}
	v.Service.ID, v.Service.Name, v.Service.Labels = t.ServiceID, spec.Name, spec.Labels
	v.Node.ID = t.NodeID
	if n != nil {
		v.Node.Hostname, v.Node.Labels = n.Description.Hostname, n.Spec.Labels
		v.Node.Platform.Architecture, v.Node.Platform.OS = n.Description.Platform.Architecture, n.Description.Platform.OS
	}
	v.Task.ID, v.Task.Name = t.ID, TaskName(spec.Name, t)
	// A task that is tied to a node has the node's ID as its slot.
	v.Task.Slot = t.NodeID
	if t.Slot != 0 {
		v.Task.Slot = strconv.Itoa(t.Slot)
	}
	return v
}

// Hostname expands the template placeholders in a container's hostname only.
func (p *Placeholders) Hostname(text string) (string, error) {
	x := placeholderExpander{values: p, missing: "missingkey=error"}
	return x.text("hostname", text), x.err
}

// Fill returns a copy of a container spec with its template placeholders expanded. Placeholders are allowed
// in the hostname, in the values of environment variables, and in mounts. Referring to a label that does not
// exist is an error. Errors name the field but never quote its value, which is often a secret.
func (p *Placeholders) Fill(c *swarm.ContainerSpec) (*swarm.ContainerSpec, error) {
	x := placeholderExpander{values: p, missing: "missingkey=error"}
	out := x.fill(c)
	if err := checkHostnameLength(c.Hostname, out.Hostname); err != nil && x.err == nil {
		x.err = err
	}
	return out, x.err
}

// maxHostname is Linux's HOST_NAME_MAX.
const maxHostname = 64

func checkHostnameLength(template, hostname string) error {
	if n := len(hostname); n > maxHostname && hostname != template {
		return fmt.Errorf("hostname: %q has %d characters, but Linux allows at most %d: shorten %q", hostname, n, maxHostname, template)
	}
	return nil
}

// CheckHostname rejects a hostname template that expands to a name that is too long for every task,
// regardless of the node's name.
func CheckHostname(s *swarm.ServiceSpec) error {
	c := s.TaskTemplate.ContainerSpec
	if c == nil {
		return nil
	}
	id := strings.Repeat("x", idLen)
	p := PlaceholdersOf(s, &Task{Meta: Meta{ID: id}, ServiceID: id, NodeID: id, Slot: 1}, nil)
	x := placeholderExpander{values: p, missing: "missingkey=zero"}
	return checkHostnameLength(c.Hostname, x.text("hostname", c.Hostname))
}

// CheckPlaceholders returns an error if the template placeholders in a spec can never be expanded. It does
// not check references to labels, because the labels are known only when a task is created.
func CheckPlaceholders(c *swarm.ContainerSpec) error {
	// The sample values have their maximum length, so that a template that slices a value succeeds.
	id, name := strings.Repeat("x", idLen), strings.Repeat("x", 63)
	p := &Placeholders{}
	p.Service.ID, p.Service.Name = id, name
	p.Node.ID, p.Node.Hostname, p.Node.Platform.Architecture, p.Node.Platform.OS = id, name, "amd64", "linux"
	p.Task.ID, p.Task.Name, p.Task.Slot = id, name+".1."+id, "1"
	x := placeholderExpander{values: p, missing: "missingkey=zero"}
	x.fill(c)
	return x.err
}

// placeholderExpander expands template placeholders and records the first error.
type placeholderExpander struct {
	values  *Placeholders
	missing string // missing is the template option that controls what happens when a label does not exist.
	err     error
}

func (x *placeholderExpander) fill(in *swarm.ContainerSpec) *swarm.ContainerSpec {
	c := *in
	c.Hostname = x.text("hostname", c.Hostname)
	c.Env = x.environment(c.Env)
	c.Mounts = x.mounts(c.Mounts)
	return &c
}

// functions are the functions that templates in a service spec can call.
var functions = template.FuncMap{
	"join": func(sep string, parts ...string) string { return strings.Join(parts, sep) },
}

// text expands the template placeholders in one value. The argument what is the field name used in error messages.
func (x *placeholderExpander) text(what, text string) string {
	if !strings.Contains(text, "{{") {
		return text
	}
	t, err := template.New("").Funcs(functions).Option(x.missing).Parse(text)
	if err != nil {
		// Do not return the original error, because it quotes the template text, which may be secret.
		x.fail(what, "malformed placeholder")
		return ""
	}
	var b strings.Builder
	if err := t.Execute(&b, x.values); err != nil {
		var exec template.ExecError
		if errors.As(err, &exec) {
			err = exec.Err
		}
		x.fail(what, err.Error())
	}
	return b.String()
}

func (x *placeholderExpander) fail(what, why string) {
	if x.err == nil {
		x.err = fmt.Errorf("%s: %s", what, why)
	}
}

// environment expands template placeholders in the values of environment variables, but never in their names.
func (x *placeholderExpander) environment(env []string) []string {
	out := make([]string, len(env))
	for i, e := range env {
		name, value, ok := strings.Cut(e, "=")
		if out[i] = e; ok {
			out[i] = name + "=" + x.text("environment variable "+name, value)
		}
	}
	return out
}

func (x *placeholderExpander) mounts(ms []mount.Mount) []mount.Mount {
	out := slices.Clone(ms)
	for i := range out {
		m := &out[i]
		what := "mount " + m.Target
		m.Source, m.Target = x.text(what, m.Source), x.text(what, m.Target)
		if m.VolumeOptions == nil {
			continue
		}
		v := *m.VolumeOptions
		v.Labels = x.all(what, v.Labels)
		if v.DriverConfig != nil {
			v.DriverConfig = &mount.Driver{Name: v.DriverConfig.Name, Options: x.all(what, v.DriverConfig.Options)}
		}
		m.VolumeOptions = &v
	}
	return out
}

func (x *placeholderExpander) all(what string, m map[string]string) map[string]string {
	m = maps.Clone(m)
	for k, v := range m {
		m[k] = x.text(what, v)
	}
	return m
}
