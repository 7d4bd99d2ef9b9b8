package compose

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
	"github.com/shoal-cluster/shoal/service/compose/yamlcount"
)

const (
	// maxFile is the size limit for a file. It is far above the size of any hand-written file, and far below
	// a size that would cause problems.
	maxFile = 4 << 20
	// maxNodes limits the number of entries in a file after its YAML aliases are expanded. One kilobyte of
	// YAML can expand to a billion entries.
	maxNodes = yamlcount.Max
	// maxDepth limits the recursion depth for nested YAML entries.
	maxDepth = 200
	// maxCommand limits the length of a command given as a single string. Linux does not accept longer
	// arguments. Also, when interpolation is off, the compose-go library splits such commands into words,
	// which takes time quadratic in their length.
	maxCommand = 128 << 10
)

// Pos is a position in a Compose file.
type Pos struct {
	File string
	Line int
}

func (p Pos) String() string {
	if p.File == "" {
		return ""
	}
	return p.File + ":" + strconv.Itoa(p.Line)
}

// source is one Compose file as the user wrote it.
type source struct {
	name    string // The file name as the user gave it.
	content []byte
	docs    []*yaml.Node
	size    extent // The size of docs with their aliases expanded.
	// These fields are only set for files that come from registry artifacts. bases lists the services that
	// were added so that other services can extend them, and warnings describes what was omitted.
	bases, warnings []string
}

// parseYAML parses the YAML of a file, and rejects files that are too large once their aliases are followed.
func parseYAML(name string, content []byte) (*source, error) {
	content, err := userfile.Text(name, content)
	if err != nil {
		return nil, err
	}
	if err := yamlcount.Check(content); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	s := &source{name: name, content: content}
	dec := yaml.NewDecoder(bytes.NewReader(content))
	sizes := newSizer(nil)
	for {
		var doc yaml.Node
		err := dec.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return s, nil
		}
		if err != nil {
			return nil, yamlError(name, content, err)
		}
		plainScalars(&doc)
		m := measure{sizes: map[*yaml.Node]int{}}
		if _, err := m.size(&doc, 0); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		s.size = s.size.plus(sizes.size(&doc))
		if err := s.size.checkFile(name); err != nil {
			return nil, err
		}
		s.docs = append(s.docs, &doc)
	}
}

// measure counts the nodes that a YAML document has when all aliases are expanded, but visits each YAML node
// only once.
type measure struct{ sizes map[*yaml.Node]int }

func (m measure) size(n *yaml.Node, depth int) (int, error) {
	const open = -1 // Marks a YAML node that is still being measured. Reaching that node again means that there is a cycle.
	switch known := m.sizes[n]; {
	case known == open:
		return 0, fmt.Errorf("line %d: a YAML anchor contains itself", n.Line)
	case known > 0:
		return known, nil
	case depth > maxDepth:
		return 0, fmt.Errorf("line %d: YAML is nested more than %d levels deep", n.Line, maxDepth)
	case variableDepth(n.Value) > maxVariableDepth:
		return 0, fmt.Errorf("line %d: variables are nested more than %d levels deep", n.Line, maxVariableDepth)
	}
	for i := 1; i < len(n.Content) && n.Kind == yaml.MappingNode; i += 2 {
		if key := n.Content[i-1].Value; (key == "command" || key == "entrypoint") && len(follow(n.Content[i]).Value) > maxCommand {
			return 0, fmt.Errorf("line %d: %s has more than %d KiB", n.Content[i].Line, key, maxCommand>>10)
		}
	}
	m.sizes[n] = open
	total := 1
	children := n.Content
	if n.Kind == yaml.AliasNode {
		children = []*yaml.Node{n.Alias}
	}
	for _, child := range children {
		size, err := m.size(child, depth+1)
		if err != nil {
			return 0, err
		}
		total = min(total+size, maxNodes+1)
	}
	m.sizes[n] = total
	return total, nil
}

func follow(n *yaml.Node) *yaml.Node {
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return n
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// child returns the value of a key in a mapping, or nil.
func child(n *yaml.Node, key string) *yaml.Node {
	if n == nil {
		return nil
	}
	n = follow(n)
	if n.Kind == yaml.DocumentNode && len(n.Content) > 0 {
		n = follow(n.Content[0])
	}
	if n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return follow(n.Content[i+1])
		}
	}
	// Merged mappings are searched last, because the mapping's own keys override merged keys.
	for i := 0; i+1 < len(n.Content); i += 2 {
		if !isMergeKey(n.Content[i]) {
			continue
		}
		from := []*yaml.Node{n.Content[i+1]}
		if list := follow(from[0]); list.Kind == yaml.SequenceNode {
			from = list.Content
		}
		for _, m := range from {
			if found := child(m, key); found != nil {
				return found
			}
		}
	}
	return nil
}

// listEntries returns the entries of a YAML list. If the field holds a single value instead of a list, it returns
// that value as the only entry.
func listEntries(n *yaml.Node) (all []*yaml.Node) {
	switch {
	case n == nil:
	case n.Kind != yaml.SequenceNode:
		all = append(all, n)
	default:
		for _, entry := range n.Content {
			all = append(all, follow(entry))
		}
	}
	return all
}

// isMergeKey reports whether a key is the YAML merge key "<<".
func isMergeKey(key *yaml.Node) bool {
	return key.Value == "<<" && (key.Tag == "!!merge" || key.Tag == "")
}

// displayPath returns the file name to show in messages. The name is relative to dir if that is shorter.
func displayPath(dir, path string) string {
	if rel, err := filepath.Rel(dir, path); err == nil && len(rel) < len(path) {
		return rel
	}
	return path
}

// plainScalars decodes YAML values with the tag !!binary, and replaces mapping keys that are aliases with the
// text they refer to. The checks and limits of this package look at Node.Value, so Node.Value must be the
// same text that the compose-go library will see.
func plainScalars(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && n.ShortTag() == "!!binary" {
		// Invalid base64 is reported later by the library that loads the file.
		if data, err := base64.StdEncoding.DecodeString(n.Value); err == nil {
			n.Value = string(data)
			n.Tag = "" // The YAML encoder chooses the tag !!binary again if the data is not UTF-8.
			n.Style = yaml.DoubleQuotedStyle
		}
	}
	for i, inner := range n.Content {
		plainScalars(inner)
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if !isKey && inner.Tag == "!!merge" { // The YAML library would drop the value <<.
			inner.Tag, inner.Style = "!!str", yaml.DoubleQuotedStyle
		}
		if isKey && inner.Kind == yaml.AliasNode && inner.Alias.Kind == yaml.ScalarNode {
			text := inner.Alias
			n.Content[i] = &yaml.Node{Kind: yaml.ScalarNode, Style: text.Style, Tag: text.Tag, Value: text.Value, Line: inner.Line, Column: inner.Column}
		}
	}
}
