package compose

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// adapter rewrites a file so that compose-go accepts what docker stack deploy accepts: the library is stricter in
// places that make no difference to a swarm. The checker has already reported such places, with their positions in the
// original.
type adapter struct {
	table table
	text  func(string) string // interpolates variables
	// pruned removes every field that is not honored.
	pruned bool
	alone  bool // see Input.Alone
	done   map[*yaml.Node]bool
}

// sets are lists in which empty and repeated entries have no effect.
var sets = []string{
	"services.*.extra_hosts", "services.*.environment", "services.*.labels", "services.*.deploy.labels", "services.*.sysctls",
	"services.*.cap_add", "services.*.cap_drop", "services.*.dns", "services.*.dns_search", "services.*.dns_opt",
	"services.*.ports", "services.*.networks", "services.*.group_add", "services.*.deploy.placement.constraints", "services.*.depends_on",
}

// adapt returns the content of a file for the library.
func (a adapter) adapt(s *source) ([]byte, error) {
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	fresh, err := parse(s.name, s.content) // a copy, as the checker still uses the original nodes
	if err != nil {
		return nil, err
	}
	if len(fresh.docs) == 0 {
		return s.content, nil
	}
	for _, doc := range fresh.docs {
		a.walk(doc, "")
		if err := enc.Encode(doc); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return out.Bytes(), enc.Close()
}

func (a adapter) walk(n *yaml.Node, pattern string) {
	n = follow(n)
	if a.done[n] {
		return
	}
	a.done[n] = true
	switch n.Kind {
	case yaml.ScalarNode:
		if n.Tag == "!!null" {
			n.Value = "null" // written without a value, it would become an empty string
		}
		quote(n)
	case yaml.DocumentNode:
		for _, child := range n.Content {
			a.walk(child, pattern)
		}
	case yaml.SequenceNode:
		if slices.Contains(sets, pattern) {
			// docker stack deploy keeps constraints that are repeated.
			n.Content = a.distinct(n.Content, pattern == "services.*.deploy.placement.constraints")
		}
		if pattern == "services.*.environment" {
			for _, entry := range n.Content {
				entry = follow(entry)
				name, value, ok := strings.Cut(entry.Value, "=")
				if entry.Value = holdBlanks(name); ok {
					entry.Value += "=" + value
				}
			}
		}
		for _, child := range n.Content {
			a.walk(child, pattern+"[]")
		}
	case yaml.MappingNode:
		var kept []*yaml.Node
		for i := 0; i+1 < len(n.Content); i += 2 {
			key, value := n.Content[i], n.Content[i+1]
			if merges(key) {
				from := []*yaml.Node{value}
				if list := follow(value); list.Kind == yaml.SequenceNode {
					from = list.Content
				}
				for _, m := range from {
					a.walk(m, pattern)
				}
				kept = append(kept, key, value)
				continue
			}
			quote(key)
			path := a.table.step(pattern, key.Value)
			if f, known := a.table.field[path]; a.pruned && (known && f.Support != Honored || !known && pattern == "services.*.build") || a.alone && slices.Contains(loaded, path) {
				continue
			}
			if path == "version" && follow(value).Kind == yaml.ScalarNode {
				value = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: follow(value).Value}
			}
			if pattern == "services.*.environment" {
				key = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: holdBlanks(key.Value)}
			}
			a.walk(value, path)
			kept = append(kept, key, value)
		}
		n.Content = kept
	}
}

// quote has the encoder write a text in double quotes. In other styles it adds line breaks to folded texts and loses
// blanks of indented ones.
func quote(n *yaml.Node) {
	const others = yaml.SingleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle
	if n.Kind == yaml.ScalarNode && (n.Style&others != 0 || strings.Contains(n.Value, "\n")) {
		n.Style = n.Style&^others | yaml.DoubleQuotedStyle
	}
}

// heldBlank replaces blanks at the end of a variable's name: the library rejects them, but a swarm keeps them.
const heldBlank = "\uE000"

func holdBlanks(name string) string {
	trimmed := strings.TrimRight(name, " ")
	return trimmed + strings.Repeat(heldBlank, len(name)-len(trimmed))
}

func releaseBlanks(name string) string { return strings.ReplaceAll(name, heldBlank, " ") }

// distinct removes empty entries, and repeated ones unless these are to stay.
func (a adapter) distinct(list []*yaml.Node, repeats bool) (out []*yaml.Node) {
	seen := map[string]bool{}
	for _, entry := range list {
		if e := follow(entry); e.Kind == yaml.ScalarNode {
			text := a.text(e.Value)
			if text == "" || seen[text] && !repeats {
				continue
			}
			seen[text] = true
		}
		out = append(out, entry)
	}
	return out
}
