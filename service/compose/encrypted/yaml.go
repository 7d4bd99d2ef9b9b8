package encrypted

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/yamltext"
	"github.com/shoal-cluster/shoal/service/compose/yamlcount"
)

func readYAML(data []byte) (parts []table, err error) {
	if err := yamlcount.Check(data); err != nil {
		return nil, err
	}
	for dec := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var doc yaml.Node
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			return parts, nil
		} else if err != nil {
			return nil, err
		}
		top := doc.Content[0]
		if top.Kind != yaml.MappingNode && top.Tag != "!!null" {
			return nil, errNoMetadata
		}
		inner, err := yamlEntries(top, 0)
		if err != nil {
			return nil, err
		}
		part := comments(nil, false, doc.HeadComment, doc.LineComment, top.HeadComment, top.LineComment)
		parts = append(parts, comments(append(part, inner...), false, top.FootComment, doc.FootComment))
	}
}

// comments appends one comment entry for each line of the given YAML comments.
func comments(to []entry, inline bool, texts ...string) []entry {
	for _, text := range texts {
		for line := range strings.SplitSeq(text, "\n") {
			if line != "" {
				to = append(to, entry{value: comment{line[1:], inline}})
			}
		}
	}
	return to
}

// yamlEntries converts the content of a YAML mapping or sequence to entries. Each YAML comment becomes a
// separate entry next to the value that it belongs to.
func yamlEntries(n *yaml.Node, depth int) (all []entry, err error) {
	if depth > maxDepth {
		return nil, errDeep
	}
	for i := 0; i < len(n.Content); i++ {
		key := &yaml.Node{}
		if n.Kind == yaml.MappingNode {
			key = n.Content[i]
			i++
		}
		v, e := n.Content[i], entry{key: key.Value}
		all = comments(all, false, key.HeadComment, key.LineComment)
		// If a mapping or sequence is the value of a key, its comments are stored inside that mapping or sequence.
		inside := n.Kind == yaml.MappingNode && v.Kind != yaml.ScalarNode
		if !inside {
			all = comments(comments(all, false, v.HeadComment), true, v.LineComment)
		}
		if e.value, err = yamlValue(v, inside, depth); err != nil {
			return nil, err
		}
		if all = append(all, e); !inside {
			all = comments(all, false, v.FootComment)
		}
		all = comments(all, false, key.FootComment)
	}
	return all, nil
}

func yamlValue(n *yaml.Node, withComments bool, depth int) (value any, err error) {
	switch n.Kind {
	case yaml.AliasNode:
		return nil, fmt.Errorf("line %d contains a YAML alias, which sops never writes", n.Line)
	case yaml.ScalarNode:
		err = n.Decode(&value)
		return value, err
	}
	all, err := yamlEntries(n, depth+1)
	if withComments {
		all = comments(append(comments(nil, false, n.HeadComment, n.LineComment), all...), false, n.FootComment)
	}
	if n.Kind == yaml.MappingNode {
		return table(all), err
	}
	return list(all), err
}

func writeYAML(parts []table) ([]byte, error) {
	var docs []*yaml.Node
	for _, part := range parts {
		n, err := yamlNode(part)
		if err != nil {
			return nil, err
		}
		docs = append(docs, &yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{n}})
	}
	return yamltext.Encode(4, docs...)
}

func yamlNode(value any) (*yaml.Node, error) {
	switch v := value.(type) {
	case table:
		return yamlCollection(yaml.MappingNode, v)
	case list:
		return yamlCollection(yaml.SequenceNode, v)
	case string:
		if v == "<<" { // The encoder would quote "<<". Tag it so that it is still a YAML merge key after decryption.
			return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.TaggedStyle, Tag: "!!merge", Value: v}, nil
		}
		// In a block scalar, the encoder loses the indentation of the first line if empty lines come before it.
		if rest := strings.TrimLeft(v, "\n"); rest != v && strings.TrimLeft(rest, " \t") != rest {
			return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Tag: "!!str", Value: v}, nil
		}
	}
	n := &yaml.Node{}
	return n, n.Encode(value)
}

// yamlCollection builds a YAML mapping or sequence and puts comments where sops prints them. Leading comments
// go on the collection, trailing comments go below its last entry, and every other comment goes on the entry
// that follows it.
func yamlCollection(kind yaml.Kind, all []entry) (*yaml.Node, error) {
	n := &yaml.Node{Kind: kind}
	var above, behind []string
	var last *yaml.Node // the first YAML node of the most recent entry: the key in a mapping, the value in a sequence
	for _, e := range all {
		if c, ok := e.value.(comment); ok {
			if c.inline {
				behind = append(behind, "#"+c.text)
			} else {
				above = append(above, "#"+c.text)
			}
			continue
		}
		if last == nil {
			n.HeadComment, above = strings.Join(above, "\n"), nil
		}
		value, err := yamlNode(e.value)
		if err != nil {
			return nil, err
		}
		if last = value; kind == yaml.MappingNode {
			if last, err = yamlNode(e.key); err != nil {
				return nil, err
			}
			n.Content = append(n.Content, last)
		}
		n.Content = append(n.Content, value)
		if last.HeadComment != "" {
			above = append(above, last.HeadComment)
		}
		last.HeadComment, value.LineComment = strings.Join(above, "\n"), strings.Join(behind, "\n")
		above, behind = nil, nil
	}
	if rest := strings.Join(append(above, behind...), "\n"); last == nil {
		n.HeadComment = rest
	} else {
		last.FootComment = rest
	}
	return n, nil
}
