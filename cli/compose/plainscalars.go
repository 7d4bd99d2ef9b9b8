package compose

import (
	"encoding/base64"

	"go.yaml.in/yaml/v4"
)

// plainScalars decodes values with the tag !!binary, and replaces keys that are aliases with their text. The checks and
// limits of this package compare Node.Value, so it must be the text that the library gets.
func plainScalars(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && n.ShortTag() == "!!binary" {
		if data, err := base64.StdEncoding.DecodeString(n.Value); err == nil { // the library reports an error
			n.Value = string(data)
			n.Tag = "" // the encoder chooses !!binary again if the data is not UTF-8
			n.Style = yaml.DoubleQuotedStyle
		}
	}
	for i, inner := range n.Content {
		plainScalars(inner)
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if isKey && inner.Kind == yaml.AliasNode && inner.Alias.Kind == yaml.ScalarNode {
			text := inner.Alias
			n.Content[i] = &yaml.Node{Kind: yaml.ScalarNode, Style: text.Style, Tag: text.Tag, Value: text.Value, Line: inner.Line, Column: inner.Column}
		}
	}
}
