package compose

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/yamltext"
)

// adapter rewrites a Compose file so that the compose-go library accepts everything that docker stack deploy
// accepts. The library is stricter in ways that make no difference to a swarm. The checker has already
// reported the affected fields, with their positions in the original file.
type adapter struct {
	table table
	text  func(string) string // text substitutes the variables in a string.
	// pruned makes the adapter remove every Compose field that shoal does not apply.
	pruned bool
	alone  bool // alone is true if the stack file comes from a remote user and must not refer to local files; see Input.Alone.
	done   map[*yaml.Node]bool
}

// setFields are the Compose list fields in which empty and duplicate entries have no effect.
var setFields = []string{
	"services.*.extra_hosts", "services.*.environment", "services.*.labels", "services.*.deploy.labels", "services.*.sysctls",
	"services.*.cap_add", "services.*.cap_drop", "services.*.dns", "services.*.dns_search", "services.*.dns_opt",
	"services.*.ports", "services.*.networks", "services.*.group_add", "services.*.deploy.placement.constraints", "services.*.depends_on",
}

// adapt returns the content of a Compose file, rewritten for the compose-go library.
func (a adapter) adapt(s *source) ([]byte, error) {
	// Parse the file again to get a copy, because the checker still uses the original YAML nodes.
	fresh, err := parseYAML(s.name, s.content)
	if err != nil {
		return nil, err
	}
	if len(fresh.docs) == 0 {
		return s.content, nil
	}
	for _, doc := range fresh.docs {
		a.walk(doc, "")
	}
	text, err := yamltext.Encode(4, fresh.docs...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.name, err)
	}
	return text, nil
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
			n.Value = "null" // A null that is encoded without a value would become an empty string.
		}
		quote(n)
	case yaml.DocumentNode:
		for _, child := range n.Content {
			a.walk(child, pattern)
		}
	case yaml.SequenceNode:
		if slices.Contains(setFields, pattern) {
			// docker stack deploy keeps duplicate placement constraints.
			n.Content = a.distinct(n.Content, pattern == "services.*.deploy.placement.constraints")
		}
		if pattern == "services.*.environment" {
			for _, entry := range n.Content {
				entry = follow(entry)
				name, value, ok := strings.Cut(entry.Value, "=")
				entry.Value = escapeTrailingSpaces(name)
				if ok {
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
			if isMergeKey(key) {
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
			if f, known := a.table.field[path]; a.pruned && (known && f.Support != Honored || !known && pattern == "services.*.build") ||
				a.alone && slices.Contains(libraryLoadedFields, path) {
				continue
			}
			if path == "version" && follow(value).Kind == yaml.ScalarNode {
				value = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: follow(value).Value}
			}
			if pattern == "services.*.environment" {
				key = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: escapeTrailingSpaces(key.Value)}
			}
			a.walk(value, path)
			kept = append(kept, key, value)
		}
		n.Content = kept
	}
}

// quote makes the YAML encoder write a string in double quotes. With other styles, the encoder adds line
// breaks to folded strings and drops spaces from indented strings.
func quote(n *yaml.Node) {
	const others = yaml.SingleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle
	if n.Kind == yaml.ScalarNode && (n.Style&others != 0 || strings.Contains(n.Value, "\n")) {
		n.Style = n.Style&^others | yaml.DoubleQuotedStyle
	}
}

// spacePlaceholder is a placeholder for trailing spaces in the name of an environment variable. The compose-go
// library rejects such spaces, but Swarm keeps them.
const spacePlaceholder = "\uE000"

func escapeTrailingSpaces(name string) string {
	trimmed := strings.TrimRight(name, " ")
	return trimmed + strings.Repeat(spacePlaceholder, len(name)-len(trimmed))
}

func unescapeTrailingSpaces(name string) string {
	return strings.ReplaceAll(name, spacePlaceholder, " ")
}

// distinct removes empty entries from a list. It also removes duplicate entries, unless repeats is true.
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
