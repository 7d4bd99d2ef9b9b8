package console

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// gitVariable is the field for a variable that a repository uses, or that the cluster has stored for its stack.
type gitVariable struct {
	api.GitVariable
	Value           string // Value is what the user has entered. The API does not return stored values.
	Stored, Removed bool
}

// Masked reports whether the page hides the value.
func (v gitVariable) Masked() bool {
	return v.Secret || looksLikeCredential(v.Name, cmp.Or(v.Value, maskedValue))
}

// variable returns the field with the given name, and adds it if necessary. The fields stay sorted by name.
func (d *gitDraft) variable(name string) *gitVariable {
	i, found := slices.BinarySearchFunc(d.Variables, name, func(v gitVariable, name string) int { return strings.Compare(v.Name, name) })
	if !found {
		d.Variables = slices.Insert(d.Variables, i, gitVariable{GitVariable: api.GitVariable{Name: name}})
	}
	return &d.Variables[i]
}

// readVariables reads the fields of the variables. An empty field keeps the stored value.
func (d *gitDraft) readVariables(form url.Values) (err error) {
	for field := range form {
		if name, ok := strings.CutPrefix(field, "env."); ok {
			v := d.variable(name)
			v.Value = form.Get(field)
			v.Removed = slices.Contains(form["remove"], name)
		}
	}
	d.Added = form.Get("variables")
	d.Env, err = parseVariables(d.Added)
	for _, v := range d.Variables {
		switch {
		case v.Removed || d.hasValue(v.Name):
		case v.Value != "":
			d.Env = append(d.Env, v.Name+"="+v.Value)
		case v.Stored:
			d.Keep = append(d.Keep, v.Name)
		}
	}
	return err
}

func (d *gitDraft) hasValue(name string) bool {
	return slices.ContainsFunc(d.Env, func(variable string) bool { return variableName(variable) == name })
}

func (d *gitDraft) lostVariables() (names []string) {
	for _, v := range d.Variables {
		if v.Removed && !d.hasValue(v.Name) {
			names = append(names, v.Name)
		}
	}
	return names
}
