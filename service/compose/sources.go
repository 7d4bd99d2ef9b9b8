package compose

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// sourcesMargin leaves room in api.MaxSources for what the leader adds.
const sourcesMargin = 32 << 10

// describeInputs adds to a converted stack what it was made from: for the cluster's record, and for the user.
func (p *Project) describeInputs(out *Stack) {
	s := p.disk.inputs
	if s == nil || !s.cluster.Supported {
		return
	}
	s.addReferences()
	maps.DeleteFunc(s.dataFrom, func(key, _ string) bool { return !p.hasSecret(key) })
	sources := &api.ComposeSources{
		Dir: filepath.ToSlash(s.dir), Compose: p.semantics == ComposeSemantics, DataFrom: maps.Clone(s.dataFrom),
		Uses: slices.Sorted(maps.Keys(s.used)), UsesAll: s.usesAll, Env: map[string]secret.Value{},
	}
	for _, name := range sources.Uses {
		if v, ok := s.fetched[name]; ok {
			sources.Variables = append(sources.Variables, api.Variable{Name: name, Value: v.Value})
		} else if value, ok := s.shell[name]; ok {
			sources.Env[name] = secret.New(value)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.inSecrets)) {
		if !s.used[name] {
			sources.SecretOnly = append(sources.SecretOnly, name)
		}
	}
	for _, service := range out.Services {
		if config := service.Spec.UpdateConfig; config != nil && config.FailureAction == "" {
			sources.NoFailureAction = append(sources.NoFailureAction, service.Spec.Name)
		}
	}
	sources.EnvFiles = s.envFiles()
	p.disk.askAboutEncryptedEnvFiles()
	p.addComposeFiles(sources)
	out.Sources = p.withinLimit(sources)
	out.Notes = s.describe(sources)
	out.EmptiedEnvFiles = s.emptied
	out.SecretVariables = map[string]string{}
	for key, o := range p.model.Secrets {
		if o.Environment != "" && !slices.Contains(s.cluster.Variables, o.Environment) {
			out.SecretVariables[cmp.Or(o.Name, scope(out.Name, key))] = o.Environment
		}
	}
}

// hasSecret reports whether the project uses a secret with any profile. The model has only those of the enabled profiles.
func (p *Project) hasSecret(key string) bool {
	for _, service := range p.model.DisabledServices {
		for _, used := range service.Secrets {
			if used.Source == key {
				return true
			}
		}
	}
	_, ok := p.model.Secrets[key]
	return ok
}

// addReferences marks the variables as used that the used lines of env files refer to.
func (s *inputs) addReferences() {
	refersTo := map[string][]string{}
	for _, path := range s.variableFiles {
		for _, statement := range statementsOf(s.envTexts[path].text) {
			if !slices.Contains(s.cluster.Variables, statement.name) {
				refersTo[statement.name] = append(refersTo[statement.name], variablesOfEnvText([]byte(statement.text))...)
			}
		}
	}
	for name := range s.inSecrets {
		if len(refersTo[name]) > 0 { // Without this line, the secret would not follow the variables that it is made of.
			s.used[name] = true
		}
	}
	for todo := slices.Collect(maps.Keys(s.used)); len(todo) > 0; todo = todo[1:] {
		for _, name := range refersTo[todo[0]] {
			if !s.used[name] {
				s.used[name] = true
				todo = append(todo, name)
			}
		}
	}
}

// envFiles returns the env files for the record. A developer's .env may also have credentials for other purposes, so
// the record has only what the deployment has written into specs anyway.
func (s *inputs) envFiles() (files []api.EnvFile) {
	paths := slices.Clone(s.variableFiles)
	for _, path := range slices.Sorted(maps.Keys(s.envTexts)) {
		if !slices.Contains(paths, path) && unpacked(path) == path {
			paths = append(paths, path)
		}
	}
	for _, path := range paths {
		f := s.envTexts[path]
		file := api.EnvFile{Path: s.key(path), Interpolates: slices.Contains(s.variableFiles, path)}
		file.OptionalFrom = s.optionalFrom(file.Path, f)
		text := string(f.text)
		switch {
		case f.isMounted && s.isDotEnv(path) && len(s.cluster.Variables) > 0:
			text = s.withoutOverridden(f.text)
		case f.isMounted:
		case file.Interpolates:
			text = s.usedLines(f.text, s.definedAfter(path))
		case !s.wasRead(file.Path): // Only a service of another profile names the file.
			continue
		}
		if text != "" || f.isMounted || file.Interpolates && s.fillsSecret(f) {
			file.Text = secret.New(text)
			files = append(files, file)
		}
	}
	return files
}

// definedAfter returns the variables that a file for interpolation no longer provides, because it is missing here and a
// later file has them.
func (s *inputs) definedAfter(path string) map[string]bool {
	names := map[string]bool{}
	if !s.envTexts[path].isKept {
		return names
	}
	for _, later := range s.variableFiles[slices.Index(s.variableFiles, path)+1:] {
		for _, statement := range statementsOf(s.envTexts[later].text) {
			names[statement.name] = true
		}
	}
	return names
}

// usedLines returns the lines of an env file that define a variable which the project takes from env files.
func (s *inputs) usedLines(text []byte, except map[string]bool) string {
	var out strings.Builder
	for _, statement := range statementsOf(text) {
		isOverridden := except[statement.name] || slices.Contains(s.cluster.Variables, statement.name)
		if s.used[statement.name] && !isOverridden && !s.differsFromShell(statement) {
			out.WriteString(statement.text)
		}
	}
	return out.String()
}

// withoutOverridden removes the lines that the stack's variables override, so that a removed variable does not return.
func (s *inputs) withoutOverridden(text []byte) string {
	rest := "\n" + strings.TrimSuffix(string(text), "\n") + "\n"
	for _, statement := range statementsOf(text) {
		if v, ok := s.fetched[statement.name]; ok && !v.FromGitFlag {
			rest = strings.Replace(rest, "\n"+statement.text, "\n", 1)
		}
	}
	return rest[1:]
}

// addComposeFiles records the Compose files, and the files that they refer to.
func (p *Project) addComposeFiles(sources *api.ComposeSources) {
	s, found := p.disk.inputs, p.discovery
	sources.Texts = map[string]secret.Value{}
	for path, data := range s.texts {
		switch {
		case s.envTexts[path] != nil:
		case slices.Contains(s.includedEnvFiles, path):
			sources.Texts[s.key(path)] = secret.New(s.usedLines(data, nil))
		default:
			sources.Texts[s.key(path)] = secret.New(string(data))
		}
	}
	for _, file := range found.Files {
		key, name := s.key(absolute(found.in.Dir, file)), file
		switch {
		case found.in.Artifacts[file] != nil:
			sources.Files = append(sources.Files, file)
			continue
		case file == "-":
			key, name = file, stdinName
		}
		i := slices.IndexFunc(found.sources, func(read *source) bool { return read.name == name })
		sources.Files = append(sources.Files, key)
		sources.Texts[key] = secret.New(string(found.sources[i].content))
	}
	if len(found.in.Artifacts) > 0 {
		sources.Artifacts, _ = json.Marshal(found.in.Artifacts) // An artifact has only strings, bytes and numbers.
	}
	sources.Profiles = slices.Clone(p.model.Profiles)
}

// withinLimit returns as much of the sources as the cluster stores. The env files matter most, because they protect values.
func (p *Project) withinLimit(sources *api.ComposeSources) *api.ComposeSources {
	fits := func() bool {
		raw, err := json.Marshal(sources)
		return err == nil && len(raw) <= api.MaxSources-sourcesMargin
	}
	if fits() {
		return sources
	}
	sources.Files, sources.Texts, sources.Artifacts = nil, nil, nil
	if !fits() {
		p.note(fmt.Sprintf("the env files have more than %d KiB, so the cluster does not keep them for other checkouts", (api.MaxSources-sourcesMargin)>>10))
		sources.EnvFiles, sources.Env = nil, nil
	}
	return sources
}

// describe returns the notes that tell the user which values come from the cluster.
func (s *inputs) describe(sources *api.ComposeSources) (notes []string) {
	var used, overriding []string
	for _, name := range s.cluster.Variables {
		local, isSet := s.local[name]
		v, isKnown := s.fetched[name]
		switch {
		case !sources.Needs(name):
		case isSet && (!isKnown || local != v.Value.Reveal()):
			overriding = append(overriding, name)
		default:
			used = append(used, name)
		}
	}
	if len(used) > 0 {
		notes = append(notes, `using variables from "shoal env": `+strings.Join(used, ", "))
	}
	for _, name := range overriding {
		notes = append(notes, fmt.Sprintf(`using variable %s from "shoal env" instead of its value in %s`, name, s.localSource(name)))
	}
	for _, f := range sources.EnvFiles {
		if s.envTexts[s.pathOf(f.Path)].isKept {
			notes = append(notes, fmt.Sprintf("using the values of %s from the last release, because the file is missing here; "+
				"to drop them, create an empty file", f.Path))
		}
	}
	return append(notes, s.notes...)
}

func (s *inputs) pathOf(key string) string {
	for path := range s.envTexts {
		if s.key(path) == key {
			return path
		}
	}
	return ""
}

// localSource names the place on this machine that sets a variable.
func (s *inputs) localSource(name string) string {
	if _, ok := s.shell[name]; !ok {
		for _, path := range slices.Backward(s.variableFiles) {
			if slices.ContainsFunc(statementsOf(s.envTexts[path].text), func(line statement) bool { return line.name == name }) {
				return s.key(path)
			}
		}
	}
	return "the environment or the flags of this command"
}

// CheckEnvironment returns an error if the environment of the command contradicts a variable of the stack that the project
// has used. The stack's variable would win, although the user has asked for the other value.
func (p *Project) CheckEnvironment() (wrong error) {
	s := p.disk.inputs
	if s == nil {
		return nil
	}
	for _, name := range s.cluster.Variables {
		given, isGiven := s.shell[name]
		stored, isKnown := s.fetched[name]
		if isGiven && isKnown && s.used[name] && given != stored.Value.Reveal() {
			wrong = errors.Join(wrong, fmt.Errorf(`variable %s has one value in the environment or the flags of this command, and another in `+
				`"shoal env": leave it out of the command, change it with "shoal env set", or remove it with "shoal env rm"`, name))
		}
	}
	return wrong
}

// Questions returns what the user should confirm before the project is deployed. Stack may add further questions.
func (p *Project) Questions() []api.Question {
	if p.disk.inputs == nil {
		return nil
	}
	return p.disk.inputs.questions
}
