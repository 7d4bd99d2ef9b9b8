package compose

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"

	"go.yaml.in/yaml/v4"
)

const (
	// maxFile is far above the size of any hand-written file, and far below what would do harm.
	maxFile = 4 << 20
	// maxNodes bounds the entries of a file once its aliases are followed: a kilobyte can expand to a billion entries.
	maxNodes = 200_000
	// maxDepth bounds the recursion over nested entries.
	maxDepth = 200
	// maxCommand bounds commands in one string: Linux takes no longer arguments. Without interpolation the library splits
	// them, in a time that grows with the square of their length.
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

// source is one file as written.
type source struct {
	name    string // as the user wrote it
	content []byte
	docs    []*yaml.Node
	// Only files of artifacts have these: services that were added for others to extend, and what was left out.
	bases, warnings []string
}

// parse parses the YAML of a file, and rejects files that are too large once their aliases are followed.
func parse(name string, content []byte) (*source, error) {
	content, err := Text(name, content)
	if err != nil {
		return nil, err
	}
	s := &source{name: name, content: content}
	dec := yaml.NewDecoder(bytes.NewReader(content))
	var total extent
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
		total = total.plus(sizes.size(&doc))
		if err := total.checkFile(name); err != nil {
			return nil, err
		}
		s.docs = append(s.docs, &doc)
	}
}

// measure counts the nodes of a document with all aliases followed, but visits each node only once.
type measure struct{ sizes map[*yaml.Node]int }

func (m measure) size(n *yaml.Node, depth int) (int, error) {
	const open = -1 // being measured: meeting it again means a cycle
	switch known := m.sizes[n]; {
	case known == open:
		return 0, fmt.Errorf("line %d: an anchor contains itself", n.Line)
	case known > 0:
		return known, nil
	case depth > maxDepth:
		return 0, fmt.Errorf("line %d: nested more than %d deep", n.Line, maxDepth)
	case variableDepth(n.Value) > maxVariableDepth:
		return 0, fmt.Errorf("line %d: variables within variables, more than %d deep", n.Line, maxVariableDepth)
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
	for i := 0; i+1 < len(n.Content); i += 2 { // the mapping's own keys override merged ones
		if !merges(n.Content[i]) {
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

// listed returns the entries of a list, or the value of a field that may be a list and is not.
func listed(n *yaml.Node) (all []*yaml.Node) {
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

// merges reports whether a key merges another mapping into its own.
func merges(key *yaml.Node) bool {
	return key.Value == "<<" && (key.Tag == "!!merge" || key.Tag == "")
}

// shown returns a file's name for messages: relative to dir if that is shorter.
func shown(dir, path string) string {
	if rel, err := filepath.Rel(dir, path); err == nil && len(rel) < len(path) {
		return rel
	}
	return path
}
