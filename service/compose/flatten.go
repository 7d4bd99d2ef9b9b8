package compose

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/yamltext"
)

// flatten returns a copy of a YAML node with all anchors, aliases and merge keys resolved. In the copy, a
// change affects only one place, and every key is a literal key. The parse function has already limited the
// expanded size.
func flatten(n *yaml.Node) (*yaml.Node, error) {
	out := *follow(n)
	content := out.Content
	out.Anchor, out.Content = "", nil
	quote(&out)
	// A node tagged !!null or !reset is treated as absent, so its content must really be removed. Otherwise
	// compose-go would ignore the tag and read the content, both for a list tagged !!null and for !reset
	// nested under !override.
	switch out.Tag {
	case "!!null":
		// Write "null" explicitly, because a node without a value would become an empty string.
		out.Kind, out.Style, out.Value = yaml.ScalarNode, 0, "null"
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
		case isMergeKey(key):
			for _, from := range listEntries(pair[1]) {
				if from.Kind != yaml.MappingNode {
					return nil, fmt.Errorf("line %d: the value of the merge key << must be a mapping or a list of mappings", key.Line)
				}
				merged = append(merged, from.Content...)
			}
		case key.Kind != yaml.ScalarNode || key.Style&yaml.TaggedStyle != 0 || key.Value == "<<":
			return nil, fmt.Errorf("line %d: a YAML key must be a plain string", key.Line)
		case seen[key.Value]:
			return nil, fmt.Errorf("line %d: duplicate key %s", key.Line, key.Value)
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

// flattened returns the YAML documents of a file with all anchors, aliases and merge keys resolved.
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
	return yamltext.Encode(2, docs...)
}

// mappingEntries yields the keys and values that a YAML mapping has when the iteration starts. It does not resolve merge keys.
func mappingEntries(n *yaml.Node) iter.Seq2[string, *yaml.Node] {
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

// setField sets a key in a flattened YAML mapping, or removes the key if value is nil.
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
		n.Style = yaml.DoubleQuotedStyle // Multi-line strings are double-quoted; the quote function explains why.
	}
	return n
}

func mappingNode(key string, value *yaml.Node) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Line: value.Line}
	setField(n, key, value)
	return n
}

// hasYAMLValue reports whether a YAML field is present and has a non-empty value.
func hasYAMLValue(n *yaml.Node) bool {
	return n != nil && n.Tag != "!!null" && n.Tag != "!reset" && (n.Value != "" || len(n.Content) > 0)
}

// longEnvFiles rewrites the env_file field of a flattened service as a list in the long syntax, and returns
// the list's entries. If format is not empty, it is set on the entries that used the short syntax.
func longEnvFiles(service *yaml.Node, format string) []*yaml.Node {
	field := child(service, "env_file")
	if !hasYAMLValue(field) {
		return nil
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Line: field.Line}
	if field.Tag == "!override" {
		list.Tag = field.Tag
	}
	for _, entry := range listEntries(field) {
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
