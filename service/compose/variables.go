package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// Variable is an interpolation variable that a stack file uses.
type Variable struct {
	Name, Default string
	// Secret is true if the variable provides the content of a secret.
	Secret bool
}

// Declared is a variable together with all the information that the Compose files give about it.
type Declared struct {
	Variable
	Required bool
	// Alternate is the text that ${NAME:+text} becomes if the variable is set.
	Alternate string
	// Meaning describes the variable. It comes from the file's x-variables section, or else from the message
	// in ${NAME:?meaning}.
	Meaning string
}

// uses collects the variables that Compose files use, in the order in which they appear.
type uses struct {
	all      []Declared
	index    map[string]int
	meanings map[string]string
	anchors  map[*yaml.Node]bool // The YAML anchors that were already searched.
	// envFiles are the paths of env files, whose values may refer to other variables.
	envFiles []string
	// needed names the variables whose values go elsewhere than into a secret.
	needed []string
}

// takeNeeded returns the variables that were added to needed since the last call.
func (u *uses) takeNeeded() []string {
	names := u.needed
	u.needed = nil
	return names
}

func (u *uses) add(v Declared) {
	if !v.Secret {
		u.needed = append(u.needed, v.Name)
	}
	i, known := u.index[v.Name]
	if !known {
		if u.index == nil {
			u.index = map[string]int{}
		}
		u.index[v.Name], u.all = len(u.all), append(u.all, v)
		return
	}
	o := &u.all[i]
	o.Default, o.Alternate, o.Meaning = cmp.Or(o.Default, v.Default), cmp.Or(o.Alternate, v.Alternate), cmp.Or(o.Meaning, v.Meaning)
	o.Secret, o.Required = o.Secret || v.Secret, o.Required || v.Required
}

// node adds the variables that are used in all values nested in a YAML node.
func (u *uses) node(n *yaml.Node) {
	if n = follow(n); n.Anchor != "" {
		if u.anchors[n] {
			return
		}
		if u.anchors == nil {
			u.anchors = map[*yaml.Node]bool{}
		}
		u.anchors[n] = true
	}
	if n.Kind == yaml.ScalarNode {
		variablesIn(n.Value, u.add)
	}
	for i, c := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 { // Mapping keys are skipped, because variables in keys are not interpolated.
			u.node(c)
		}
	}
}

func (u *uses) document(doc *yaml.Node) {
	u.node(doc)
	for _, section := range []string{"secrets", "configs"} {
		for _, object := range mappingEntries(child(doc, section)) {
			if from := child(object, "environment"); from != nil && isName(from.Value) {
				u.add(Declared{Variable: Variable{Name: from.Value, Secret: section == "secrets"}, Required: true})
			}
		}
	}
	for name, meaning := range mappingEntries(child(doc, "x-variables")) {
		if u.meanings == nil {
			u.meanings = map[string]string{}
		}
		u.meanings[name] = strings.Join(strings.Fields(strings.ReplaceAll(meaning.Value, "$$", "$")), " ")
	}
}

// passed adds a variable that is given as NAME or NAME=, and so takes its value from the environment.
func (u *uses) passed(line string) {
	if name := strings.TrimSuffix(line, "="); isName(name) {
		u.add(Declared{Variable: Variable{Name: name}})
	}
}

func isName(text string) bool { return text != "" && variableName().FindString(text) == text }

// noteEnvironment records the variables that a service takes from the environment by name, without a dollar
// sign. It also records the service's env files.
func (r *reader) noteEnvironment(service *yaml.Node, base string) {
	for _, list := range []*yaml.Node{child(service, "environment"), child(child(service, "build"), "args")} {
		for _, line := range assignments(list) {
			r.uses.passed(line)
		}
	}
	for _, file := range listEntries(child(service, "env_file")) {
		r.uses.envFiles = append(r.uses.envFiles, userPath(base, r.text(cmp.Or(child(file, "path"), file).Value)))
	}
}

// assignments returns the entries of a field such as environment as NAME=VALUE, whether it is a list or a mapping.
func assignments(n *yaml.Node) (lines []string) {
	if n == nil {
		return nil
	}
	if n.Kind == yaml.SequenceNode {
		for _, entry := range listEntries(n) {
			lines = append(lines, entry.Value)
		}
	}
	// A flattening error is ignored here, because the compose-go library reports it later.
	if flat, err := flatten(n); err == nil {
		for name, value := range mappingEntries(flat) {
			if value.Tag == "!!null" {
				value.Value = ""
			}
			lines = append(lines, name+"="+value.Value)
		}
	}
	return lines
}

// Variables returns the variables that the Compose files use, sorted by name. The variables do not have to be set.
func Variables(in Input) ([]Declared, error) {
	in, err := in.discovered()
	if err != nil {
		return nil, err
	}
	p := &Project{}
	vars := silentSubstitution(func() map[string]string { return p.env })
	vars.semantics = in.Semantics
	r, err := p.read(in, vars)
	if err != nil {
		return nil, err
	}
	all := slices.Clone(r.uses.all)
	for i, v := range all {
		all[i].Meaning = cmp.Or(r.uses.meanings[v.Name], v.Meaning)
	}
	slices.SortFunc(all, func(a, b Declared) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// silentSubstitution returns a variable substitution that does not report missing or ambiguous variables.
func silentSubstitution(env func() map[string]string) substitution {
	return substitution{
		lookup:  func(name string) (string, bool) { value, ok := env()[name]; return value, ok },
		missing: func(string) {}, odd: func(string) {},
	}
}

// checkSet returns an error for each variable in Input.Set that the stack does not use.
func (r *reader) checkSet() (wrong error) {
	if !slices.ContainsFunc(r.in.Set, func(name string) bool { _, used := r.uses.index[name]; return !used }) {
		return nil
	}
	var inFiles uses
	for _, path := range slices.Concat(r.uses.envFiles, r.in.EnvFiles) {
		text, _, _ := r.disk.readText(absolute(r.in.Dir, path)) // A read error is reported later, by the code that needs the file.
		variablesIn(string(text), inFiles.add)
		for line := range strings.Lines(string(text)) {
			inFiles.passed(strings.TrimSpace(line))
		}
	}
	var names, lower []string
	for _, v := range slices.Concat(r.uses.all, inFiles.all) {
		names, lower = append(names, v.Name), append(lower, strings.ToLower(v.Name))
	}
	for _, name := range r.in.Set {
		if slices.Contains(names, name) {
			continue
		}
		hint := `"shoal stack config --variables" lists the variables of the stack`
		if best := nearest.Word(strings.ToLower(name), lower); best != "" {
			hint = "did you mean " + names[slices.Index(lower, best)] + "?"
		}
		wrong = errors.Join(wrong, fmt.Errorf("--set %s: the stack has no such variable; %s", name, hint))
	}
	return wrong
}

// withheld returns a hint for each variable that the Compose files use and that is set in the user's
// environment, but is not passed to the stack.
func (r *reader) withheld() (hints error) {
	for _, v := range r.uses.all {
		if !slices.Contains(r.in.Withheld, v.Name) {
			continue
		}
		flag := "--set " + v.Name
		if r.in.Semantics == ComposeSemantics {
			flag = "--env-file" // "shoal up" does not have --set.
		}
		hints = errors.Join(hints, fmt.Errorf("the variable %s from your environment is not used for a stack from a "+
			"registry: pass it with %s", v.Name, flag))
	}
	return hints
}

// Blanks returns the values that a user must provide before a stack file can be deployed: the file's
// variables, in order of appearance. It also returns the stack name if the file sets a name.
func Blanks(content []byte) (name string, all []Variable, err error) {
	s, err := parseYAML("the file", content)
	if err != nil {
		return "", nil, err
	}
	var found uses
	for _, doc := range s.docs {
		found.document(doc)
		if n := child(doc, "name"); n != nil && !strings.Contains(n.Value, "$") {
			name = n.Value
		}
	}
	for _, v := range found.all {
		all = append(all, v.Variable)
	}
	return name, all, nil
}

func variablesIn(text string, add func(Declared)) {
	for {
		_, after, found := strings.Cut(text, "$")
		if !found {
			return
		}
		text = strings.TrimPrefix(after, "$")
		if text != after { // $$ is an escaped dollar sign.
			continue
		}
		if name := variableName().FindString(after); name != "" {
			add(Declared{Variable: Variable{Name: name}})
			continue
		}
		if end := matchingBrace(after); strings.HasPrefix(after, "{") && end > 0 {
			inner := after[1:end]
			name := variableName().FindString(inner)
			rest := inner[len(name):]
			v := Declared{Variable: Variable{Name: name}}
			switch operand := strings.TrimPrefix(rest, ":"); {
			case strings.HasPrefix(operand, "-"):
				v.Default = operand[1:]
			case strings.HasPrefix(operand, "+"):
				v.Alternate = operand[1:]
			case strings.HasPrefix(operand, "?"):
				v.Required, v.Meaning = true, strings.TrimSpace(operand[1:])
			}
			if name != "" {
				add(v)
			}
			variablesIn(rest, add)
			text = after[end+1:]
		}
	}
}
