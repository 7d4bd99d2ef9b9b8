package compose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// LoadForDisplay is like Load for a project that is printed, and not deployed. The values of this machine apply. A
// variable that only the cluster has gets a placeholder, which the returned replacer turns into ${NAME}. If a field such as a
// port or the path of an env file accepts no placeholder, the variable gets its value from the cluster.
//
// Input.Cluster must be set. It is called only if the files need variables or env files.
func LoadForDisplay(ctx context.Context, in Input) (*Project, *strings.Replacer, error) {
	in, err := in.discovered()
	if err != nil {
		return nil, nil, err
	}
	l := &displayLoader{in: in, answers: map[string]api.InputValues{}}
	local, localErr := l.load(ctx, nil)
	if local == nil || local.hasInputs() {
		l.cluster = in.Cluster(in.Name)
	}
	if l.cluster == nil || len(l.cluster.Variables)+len(l.cluster.EnvFiles) == 0 {
		return local, l.replacer(), localErr
	}
	project, err := l.loadWithPlaceholders(ctx)
	if err == nil || localErr != nil {
		return project, l.replacer(), err
	}
	// A user who may not read the cluster's values can still check the files.
	l.cluster = nil
	if local, localErr = l.load(ctx, nil); localErr == nil {
		local.note(fmt.Sprintf("the cluster's values are left out: %v", in.Decrypted.Error(err)))
	}
	return local, l.replacer(), localErr
}

// hasInputs reports whether a project uses any variable or env file.
func (p *Project) hasInputs() bool {
	for _, s := range p.model.AllServices() {
		if len(s.EnvFiles) > 0 {
			return true
		}
	}
	return len(p.disk.inputs.used) > 0
}

// displayLoader loads one project several times, with different variables as placeholders. All results share their
// inputs, so only the last result can be used.
type displayLoader struct {
	in      Input
	cluster *ClusterInputs
	// names lists the variables that the cluster has provided. A placeholder has the index of its variable.
	names []string
	// answers caches the responses of the cluster, which records each request in its audit log.
	answers map[string]api.InputValues
}

func (l *displayLoader) loadWithPlaceholders(ctx context.Context) (*Project, error) {
	try := func(isHidden func(string) bool) (*Project, error) {
		p, err := l.load(ctx, isHidden)
		if err == nil { // This reads the env files, whose paths may have placeholders.
			_, err = p.Canonical(l.in.Name, slices.DeleteFunc(p.Outline(), func(o ServiceOutline) bool { return !o.Enabled }))
		}
		return p, err
	}
	if p, err := try(func(string) bool { return true }); err == nil {
		return p, nil
	}
	hidden := map[string]bool{}
	isHidden := func(name string) bool { return hidden[name] }
	if _, err := try(isHidden); err != nil {
		return nil, err
	}
	for _, name := range l.names {
		hidden[name] = true
		_, err := try(isHidden)
		hidden[name] = err == nil
	}
	return try(isHidden)
}

func (l *displayLoader) load(ctx context.Context, isHidden func(name string) bool) (*Project, error) {
	in, state := l.in, l.in.Discovery.disk.inputs
	in.Discovery.ForgetCluster()
	if l.cluster == nil {
		in.Cluster = func(string) *ClusterInputs { return nil }
		return Load(ctx, in)
	}
	cluster := *l.cluster
	cluster.Variables = slices.DeleteFunc(slices.Clone(cluster.Variables), l.isLocal)
	cluster.Fetch = func(request api.InputRequest) (api.InputValues, error) { return l.fetch(request, isHidden) }
	in.Cluster = func(string) *ClusterInputs { return &cluster }
	p, err := Load(ctx, in)
	if err != nil {
		return nil, err
	}
	state.addReferences()
	isUnaffected := func(name string) bool { return !l.isLocal(name) || !state.used[name] }
	if names := slices.DeleteFunc(slices.Clone(l.cluster.Variables), isUnaffected); len(names) > 0 {
		p.note(`a deployment takes these variables from "shoal env" instead of this machine: ` + strings.Join(names, ", "))
	}
	return p, nil
}

func (l *displayLoader) isLocal(name string) bool {
	_, isSet := l.in.Discovery.env[name]
	return isSet
}

// fetch is ClusterInputs.Fetch with placeholders.
func (l *displayLoader) fetch(request api.InputRequest, isHidden func(string) bool) (values api.InputValues, _ error) {
	for _, name := range request.Variables {
		if placeholder := l.placeholder(name); isHidden(name) {
			values.Variables = append(values.Variables, api.Variable{Name: name, Value: secret.New(placeholder)})
			continue
		}
		answer, err := l.ask(api.InputRequest{Variables: []string{name}})
		if err != nil {
			return values, err
		}
		values.Variables = append(values.Variables, answer.Variables...)
	}
	if len(request.EnvFiles) == 0 {
		return values, nil
	}
	answer, err := l.ask(api.InputRequest{EnvFiles: request.EnvFiles})
	for _, f := range answer.EnvFiles {
		var text strings.Builder
		for _, line := range statementsOf([]byte(f.Text.Reveal())) {
			if placeholder := l.placeholder(line.name); isHidden(line.name) {
				line.text = line.name + "=" + placeholder + "\n"
			}
			text.WriteString(line.text)
		}
		values.EnvFiles = append(values.EnvFiles, api.EnvFile{Path: f.Path, Text: secret.New(text.String())})
	}
	return values, err
}

func (l *displayLoader) ask(request api.InputRequest) (api.InputValues, error) {
	key := fmt.Sprint(request)
	if answer, isKnown := l.answers[key]; isKnown {
		return answer, nil
	}
	answer, err := l.cluster.Fetch(request)
	if err == nil {
		l.answers[key] = answer
	}
	return answer, err
}

// placeholder returns a word that is valid in names, paths and tags, and that neither YAML nor a shell changes.
func (l *displayLoader) placeholder(name string) string {
	if !slices.Contains(l.names, name) {
		l.names = append(l.names, name)
	}
	return fmt.Sprintf("shoalvariable%dx", slices.Index(l.names, name))
}

func (l *displayLoader) replacer() *strings.Replacer {
	var pairs []string
	for _, name := range l.names {
		pairs = append(pairs, l.placeholder(name), "${"+name+"}")
	}
	return strings.NewReplacer(pairs...)
}
