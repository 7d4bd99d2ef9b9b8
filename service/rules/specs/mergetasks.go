package specs

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// Merge does a three-way merge of task specs. It applies the changes between "base" and "ours" to "theirs",
// and lists the fields that both sides changed to different values. It merges the specs as JSON, so that
// fields added in newer Docker versions are included.
func Merge(base, ours, theirs *swarm.TaskSpec) (out swarm.TaskSpec, conflicts []string, err error) {
	var trees [3]any
	for i, t := range []*swarm.TaskSpec{base, ours, theirs} {
		if trees[i], err = treeOf(t); err != nil {
			return out, nil, err
		}
	}
	var m merger
	merged := m.merge("", "", trees[0], trees[1], trees[2])
	if reflect.DeepEqual(merged, trees[2]) {
		return *theirs, m.conflicts, nil // return the original spec, which keeps the empty values that the JSON tree omits
	}
	raw, err := json.Marshal(merged)
	if err == nil {
		err = json.Unmarshal(raw, &out)
	}
	return out, m.conflicts, err
}

// treeOf converts a value to a generic JSON tree and drops empty values, because some clients send empty
// values and others omit them.
func treeOf(value any) (tree any, err error) {
	raw, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber() // memory sizes may be too large to be represented exactly as a float
	err = d.Decode(&tree)
	return withoutEmpty(tree), err
}

func withoutEmpty(tree any) any {
	switch tree := tree.(type) {
	case map[string]any:
		for name, value := range tree {
			if tree[name] = withoutEmpty(value); tree[name] == nil {
				delete(tree, name)
			}
		}
		if len(tree) == 0 {
			return nil
		}
	case []any:
		if len(tree) == 0 {
			return nil
		}
	}
	return tree
}

type merger struct{ conflicts []string }

// merge does a three-way merge of one field. shown is the field name that users see in a conflict message.
func (m *merger) merge(field, shown string, base, ours, theirs any) any {
	switch {
	case reflect.DeepEqual(base, ours), reflect.DeepEqual(ours, theirs):
		return theirs
	case reflect.DeepEqual(base, theirs):
		return ours
	}
	b, _ := partsOf(field, base)
	o, splitsOurs := partsOf(field, ours)
	t, splitsTheirs := partsOf(field, theirs)
	if !splitsOurs || !splitsTheirs {
		m.conflicts = append(m.conflicts, shown)
		return theirs
	}
	_, isList := theirs.([]any)
	if theirs == nil {
		_, isList = ours.([]any)
	}
	object, list := map[string]any{}, []any{}
	for _, key := range unionOf(t.order, o.order, b.order) {
		within, name := key, key
		switch {
		case isList: // each list element is merged as a single value
			within = wholeValue
		case field != "Labels" && field != "Sysctls": // the keys are struct field names, not user-defined map keys
			name = Words(key)
		}
		if key == "ContainerSpec" {
			name = ""
		}
		value := m.merge(within, strings.TrimSpace(shown+" "+name), b.values[key], o.values[key], t.values[key])
		if value != nil {
			object[key], list = value, append(list, value)
		}
	}
	if isList {
		return list
	}
	return object
}

// wholeValue is the name of the field whose value is merged as a whole instead of key by key.
const wholeValue = "LogDriver" // the options of one log driver are meaningless to another log driver

// parts holds the components of a JSON value that can be changed and merged independently of each other.
type parts struct {
	order  []string
	values map[string]any
}

func partsOf(field string, value any) (p parts, ok bool) {
	p.values = map[string]any{}
	switch value := value.(type) {
	case nil:
	case map[string]any:
		if field == wholeValue {
			return p, false
		}
		p.values = value
		for key := range value {
			p.order = append(p.order, key)
		}
		slices.Sort(p.order)
	case []any:
		for _, element := range value {
			key, named := elementName(field, element)
			if _, twice := p.values[key]; !named || twice {
				return p, false
			}
			p.order, p.values[key] = append(p.order, key), element
		}
	default:
		return p, false
	}
	return p, true
}

// elementName returns the key that identifies an element of a list during a merge. Elements of lists whose
// order matters, such as command arguments, have no key.
func elementName(field string, element any) (name string, ok bool) {
	object, _ := element.(map[string]any)
	switch field {
	case "Env":
		name, ok = element.(string)
		name, _, _ = strings.Cut(name, "=")
	case "Constraints", "CapabilityAdd", "CapabilityDrop", "Groups", "Hosts":
		name, ok = element.(string)
	case "Mounts", "Networks":
		name, ok = object["Target"].(string)
	case "Ulimits":
		name, ok = object["Name"].(string)
	case "Secrets", "Configs":
		file, _ := object["File"].(map[string]any)
		name, ok = file["Name"].(string)
	}
	return name, ok
}

// unionOf returns the elements of all lists in order, without duplicates.
func unionOf(lists ...[]string) (out []string) {
	for _, s := range slices.Concat(lists...) {
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}
