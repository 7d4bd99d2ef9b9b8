package compose

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// flatten returns a copy without anchors, aliases and merges, in which a change affects one place only and each key
// means what it reads. parse has bounded its size.
func flatten(n *yaml.Node) (*yaml.Node, error) {
	out := *follow(n)
	content := out.Content
	out.Anchor, out.Content = "", nil
	quote(&out)
	// What these tags are on counts as absent, so it must be: the library reads a list with !!null, and !reset below
	// !override, as if there were no tag.
	switch out.Tag {
	case "!!null":
		out.Kind, out.Style, out.Value = yaml.ScalarNode, 0, "null" // written without a value, it would become an empty string
		return &out, nil
	case "!reset":
		out.Kind, out.Style, out.Value = yaml.ScalarNode, yaml.TaggedStyle|yaml.DoubleQuotedStyle, ""
		return &out, nil
	}
	for _, c := range content {
		flat, err := flatten(c)
		if err != nil {
			return nil, err
		}
		out.Content = append(out.Content, flat)
	}
	if out.Kind != yaml.MappingNode {
		return &out, nil
	}
	var own, merged []*yaml.Node
	seen := map[string]bool{}
	for pair := range slices.Chunk(out.Content, 2) {
		switch key := pair[0]; {
		case merges(key):
			for _, from := range listed(pair[1]) {
				if from.Kind != yaml.MappingNode {
					return nil, fmt.Errorf("line %d: << takes a mapping, or a list of them, and this is neither", key.Line)
				}
				merged = append(merged, from.Content...)
			}
		case key.Kind != yaml.ScalarNode || key.Style&yaml.TaggedStyle != 0 || key.Value == "<<":
			return nil, fmt.Errorf("line %d: a key must be a plain text", key.Line)
		case seen[key.Value]:
			return nil, fmt.Errorf("line %d: %s is there twice", key.Line, key.Value)
		default:
			own, seen[key.Value] = append(own, pair...), true
		}
	}
	for pair := range slices.Chunk(merged, 2) {
		if !seen[pair[0].Value] {
			own, seen[pair[0].Value] = append(own, pair...), true
		}
	}
	out.Content = own
	return &out, nil
}

// flattened returns the flattened documents of a file.
func (s *source) flattened() (docs []*yaml.Node, err error) {
	for _, doc := range s.docs {
		flat, err := flatten(doc)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		docs = append(docs, flat)
	}
	return docs, nil
}

func encode(docs ...*yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	for _, doc := range docs {
		if err := enc.Encode(doc); err != nil {
			return nil, err
		}
	}
	err := enc.Close()
	return out.Bytes(), err
}

// keyed yields the keys and values that a mapping has at the start, without following merges.
func keyed(n *yaml.Node) iter.Seq2[string, *yaml.Node] {
	return func(yield func(string, *yaml.Node) bool) {
		if n == nil || n.Kind != yaml.MappingNode {
			return
		}
		for pair := range slices.Chunk(n.Content, 2) {
			if !yield(pair[0].Value, follow(pair[1])) {
				return
			}
		}
	}
}

// setField sets a key of a flattened mapping, or removes it if the value is nil.
func setField(n *yaml.Node, key string, value *yaml.Node) {
	for i := 0; i < len(n.Content); i += 2 {
		switch {
		case n.Content[i].Value != key:
			continue
		case value == nil:
			n.Content = slices.Delete(n.Content, i, i+2)
		default:
			n.Content[i+1] = value
		}
		return
	}
	if value != nil {
		n.Content = append(n.Content, textNode(key, value.Line), value)
	}
}

func textNode(text string, line int) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text, Line: line}
	if strings.ContainsAny(text, "\r\n") {
		n.Style = yaml.DoubleQuotedStyle // see quote
	}
	return n
}

func mappingNode(key string, value *yaml.Node) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Line: value.Line}
	setField(n, key, value)
	return n
}

// filled reports whether a field is there and has a value.
func filled(n *yaml.Node) bool {
	return n != nil && n.Tag != "!!null" && n.Tag != "!reset" && (n.Value != "" || len(n.Content) > 0)
}

// longEnvFiles rewrites the env_file of a flattened service as a list in the long form, and returns its entries. Those
// that were short get the format, if there is one.
func longEnvFiles(service *yaml.Node, format string) []*yaml.Node {
	field := child(service, "env_file")
	if !filled(field) {
		return nil
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Line: field.Line}
	if field.Tag == "!override" {
		list.Tag = field.Tag
	}
	for _, entry := range listed(field) {
		if entry.Kind != yaml.MappingNode {
			if entry = mappingNode("path", entry); format != "" {
				setField(entry, "format", textNode(format, entry.Line))
			}
		}
		list.Content = append(list.Content, entry)
	}
	setField(service, "env_file", list)
	return list.Content
}
