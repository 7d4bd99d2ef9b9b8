package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"shoal/internal/nearest"
)

// Variable is one that a stack file uses.
type Variable struct {
	Name, Default string
	// Secret is set if it is the content of a secret.
	Secret bool
}

// Declared is a variable with all that the files say about it.
type Declared struct {
	Variable
	Required bool
	// Alternate is the text that ${NAME:+text} becomes if the variable is set.
	Alternate string
	// Meaning is from the file's x-variables, or else from ${NAME:?meaning}.
	Meaning string
}

// uses collects variables, in the order of the files.
type uses struct {
	all      []Declared
	index    map[string]int
	meanings map[string]string
	anchors  map[*yaml.Node]bool // that were searched
	// envFiles are files of variables, which may use others.
	envFiles []string
}

func (u *uses) add(v Declared) {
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

// node adds the variables in all values below a node.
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
		if n.Kind != yaml.MappingNode || i%2 == 1 { // keys have none
			u.node(c)
		}
	}
}

func (u *uses) document(doc *yaml.Node) {
	u.node(doc)
	for _, section := range []string{"secrets", "configs"} {
		for _, object := range keyed(child(doc, section)) {
			if from := child(object, "environment"); from != nil && isName(from.Value) {
				u.add(Declared{Variable: Variable{Name: from.Value, Secret: section == "secrets"}, Required: true})
			}
		}
	}
	for name, meaning := range keyed(child(doc, "x-variables")) {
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

func isName(text string) bool { return text != "" && variableName.FindString(text) == text }

// noteEnvironment records the variables that a service uses without a dollar sign, and its files of variables.
func (r *reader) noteEnvironment(service *yaml.Node, base string) {
	for _, list := range []*yaml.Node{child(service, "environment"), child(child(service, "build"), "args")} {
		for _, line := range assignments(list) {
			r.uses.passed(line)
		}
	}
	for _, file := range listed(child(service, "env_file")) {
		r.uses.envFiles = append(r.uses.envFiles, userPath(base, r.text(cmp.Or(child(file, "path"), file).Value)))
	}
}

// assignments returns the entries of a field such as environment as NAME=VALUE, whether it is a list or a mapping.
func assignments(n *yaml.Node) (lines []string) {
	if n == nil {
		return nil
	}
	if n.Kind == yaml.SequenceNode {
		for _, entry := range listed(n) {
			lines = append(lines, entry.Value)
		}
	}
	if flat, err := flatten(n); err == nil { // the library reports it
		for name, value := range keyed(flat) {
			if value.Tag == "!!null" {
				value.Value = ""
			}
			lines = append(lines, name+"="+value.Value)
		}
	}
	return lines
}

// Variables returns the variables that the files use, by name. None of them has to be set.
func Variables(in Input) ([]Declared, error) {
	p := &Project{}
	r, err := p.read(in, quietly(func() map[string]string { return p.env }))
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

// quietly returns a substitution that reports nothing.
func quietly(env func() map[string]string) substitution {
	return substitution{
		lookup:  func(name string) (string, bool) { value, ok := env()[name]; return value, ok },
		missing: func(string) {}, odd: func(string) {},
	}
}

// checkSet returns an error for each name in Input.Set that nothing uses.
func (r *reader) checkSet() (wrong error) {
	if !slices.ContainsFunc(r.in.Set, func(name string) bool { _, used := r.uses.index[name]; return !used }) {
		return nil
	}
	var inFiles uses
	for _, path := range slices.Concat(r.uses.envFiles, r.in.EnvFiles) {
		text, _, _ := r.disk.readText(absolute(r.in.Dir, path)) // reported where the file is needed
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
		hint := `"shoal stack config --variables" lists those that it has`
		if best := nearest.Word(strings.ToLower(name), lower); best != "" {
			hint = "is it " + names[slices.Index(lower, best)] + "?"
		}
		wrong = errors.Join(wrong, fmt.Errorf("--set %s: the stack has no such variable; %s", name, hint))
	}
	return wrong
}

// withheld returns a hint about the variables that the files use, and that the user may expect to be set.
func (r *reader) withheld() (hints error) {
	for _, v := range r.uses.all {
		if slices.Contains(r.in.Withheld, v.Name) {
			hints = errors.Join(hints, fmt.Errorf("%s of your environment is not used with a stack from a registry: pass it with --set %[1]s", v.Name))
		}
	}
	return hints
}

// Blanks returns what somebody has to fill in before a stack file can be deployed: its variables, in the order of the
// file, and the stack's name, if the file has it.
func Blanks(content []byte) (name string, all []Variable, err error) {
	s, err := parse("the file", content)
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
		if text != after { // $$ is a dollar sign
			continue
		}
		if name := variableName.FindString(after); name != "" {
			add(Declared{Variable: Variable{Name: name}})
			continue
		}
		if end := closing(after); strings.HasPrefix(after, "{") && end > 0 {
			inner := after[1:end]
			name := variableName.FindString(inner)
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
