package yamlcount

import (
	"errors"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
	"pgregory.net/rapid"
)

// parsedEntries returns the number of entries that the YAML library creates for a text.
func parsedEntries(text string) (n int, err error) {
	var add func(*yaml.Node)
	add = func(node *yaml.Node) {
		n++
		for _, inner := range node.Content {
			add(inner)
		}
	}
	for dec := yaml.NewDecoder(strings.NewReader(text)); ; {
		var doc yaml.Node
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			return n, nil
		} else if err != nil {
			return 0, err
		}
		// The library reads past the end of a document that is only a block scalar without indentation. YAML forbids that.
		if top := doc.Content[0]; top.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 && strings.Contains(top.Value, "---") {
			return 0, errors.New("a scalar contains a document marker")
		}
		add(&doc)
	}
}

func TestCountIsCloseBelowTheLibrarys(t *testing.T) {
	// Each text has a beginning, a part that is repeated, and an end.
	for _, parts := range [][3]string{
		{"a: [", "1,", "1]"},
		{"a: {", "b, ", "}"},
		{"[", "? a,", "]"},
		{"[", "a: ,", "]"},
		{"[", "!!str ,", "]"},
		{"[", "&a ,", "]"},
		{"[", "[[[]]],", "]"},
		{"[", "it's,\n", "]"},
		{"{", `"a":"b",`, "}"},
		{"", "-\n", ""},
		{"", "-\r", ""},
		{"", "- a\u2028", ""},
		{"", "?\n", ""},
		{"", "- - - a\n", ""},
		{"", "---\n", ""},
		{"", "--- |\n a\n", ""},
		{"a: &a b\nc:\n", "- *a\n", ""},
		{"a: it's\nb:\n", "  c: d # '\n", ""},
		{"- a: |\n    '\n", "  b: c\n", ""},
		{"- &x !!str a: b\n", "  c: d\n", ""},
		{"a: ", "1,[{", ""},
		{"a: b\n", "  - [1, 2]\n", ""},
		{"a: |\n", "  - [1, 2]\n\n", ""},
		{"a:\n  b: !!str\n    >-\n", "   c: [1, 2]\n", ""},
		{"a: '", "1, '' [\n ", "'"},
		{`a: ["`, `1, \" [`, `\\"]`},
		{"a: [b", " c\n", "]"},
		{"", "# - [1, 2]\n", "a"},
	} {
		text := parts[0] + strings.Repeat(parts[1], 100) + parts[2]
		want, err := parsedEntries(text)
		if got := atLeast(text); err != nil || got > want || got < want/4 {
			t.Errorf("%q: counted %d entries, and the library makes %d (%v)", parts, got, want, err)
		}
	}
}

func TestValidTextIsNeverCountedTooHigh(t *testing.T) {
	pieces := rapid.SampledFrom([]string{
		"a", "a", "b c", " ", "\n", "\n", "\n  ", "\n    ", "- ", "- ", ": ", ": ", ":", "? ", ",", "[", "]", "{", "}",
		"'", `"`, `\`, " #", "|\n", ">\n ", "&x ", "*x ", "!t ", "\n---\n",
	})
	rapid.Check(t, func(t *rapid.T) {
		for _, list := range rapid.SliceOfN(rapid.SliceOfN(pieces, 1, 12), 200, 200).Draw(t, "texts") {
			text := strings.Join(list, "")
			if want, err := parsedEntries(text); err == nil && atLeast(text) > want {
				t.Fatalf("%q: counted %d entries, and the library makes %d", text, atLeast(text), want)
			}
		}
	})
}
