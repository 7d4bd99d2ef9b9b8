package compose

import (
	"bytes"
	"fmt"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/service/compose/yamlcount"
)

// maxExpanded limits the size in bytes of a Compose file, and of a whole stack, after everything in it is expanded.
const maxExpanded = 16 << 20

// extent is the size of a YAML document after expansion. Its counters are capped at a value far above all
// limits, so they cannot overflow.
type extent struct {
	entries, bytes int
	hasAliases     bool
}

func (e extent) plus(other extent) extent {
	const most = 1 << 29
	return extent{
		entries:    min(e.entries+other.entries, most),
		bytes:      min(e.bytes+other.bytes, most),
		hasAliases: e.hasAliases || other.hasAliases,
	}
}

// sizer measures the size that YAML has when all aliases and merge keys are expanded, but visits each YAML
// node only once.
type sizer struct {
	known map[*yaml.Node]extent
	// added returns the number of bytes by which a value grows when its variables are substituted. The
	// function may be nil.
	added func(value string) int
}

func newSizer(added func(string) int) sizer {
	return sizer{known: map[*yaml.Node]extent{}, added: added}
}

func (s sizer) size(n *yaml.Node) extent {
	if known, ok := s.known[n]; ok {
		return known
	}
	s.known[n] = extent{} // This ends the recursion for a YAML anchor that contains itself. That error is reported elsewhere.
	if n.Kind == yaml.AliasNode {
		s.known[n] = s.size(n.Alias).plus(extent{hasAliases: true})
		return s.known[n]
	}
	total := extent{entries: 1, bytes: len(n.Value) + len(n.HeadComment) + len(n.LineComment) + len(n.FootComment)}
	if n.Style&yaml.TaggedStyle != 0 {
		total.bytes += len(n.Tag)
	}
	if s.added != nil {
		total.bytes += s.added(n.Value)
	}
	for _, inner := range n.Content {
		total = total.plus(s.size(inner))
	}
	s.known[n] = total
	return total
}

// checkFile returns an error if the combined expanded size of the YAML documents in a file exceeds the limits.
func (e extent) checkFile(name string) error {
	switch {
	case e.entries > maxNodes && !e.hasAliases:
		return fmt.Errorf("%s: %w", name, yamlcount.ErrTooMany)
	case e.entries > maxNodes:
		return fmt.Errorf("%s: more than %d entries after expanding YAML aliases: use fewer aliases of large anchors", name, maxNodes)
	case e.bytes > maxExpanded:
		return fmt.Errorf("%s: more than %d MiB after expanding YAML aliases: use fewer aliases of long values", name, maxExpanded>>20)
	}
	return nil
}

// CheckAliases returns an error if a YAML file is too large after its aliases are expanded. It is meant for
// YAML files other than stack files, and leaves syntax errors to the caller's decoder.
func CheckAliases(name string, content []byte) error {
	if err := yamlcount.Check(content); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	var total extent
	sizes := newSizer(nil)
	for dec := yaml.NewDecoder(bytes.NewReader(content)); ; {
		var doc yaml.Node
		if dec.Decode(&doc) != nil {
			return nil
		}
		total = total.plus(sizes.size(&doc))
		if err := total.checkFile(name); err != nil {
			return err
		}
	}
}
