package compose

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// unterminated has the YAML library's messages about a construct without an end, such as a missing quote or bracket.
// For these errors, the useful position is the line where the construct begins.
var unterminated = []string{
	"found unexpected end of stream",
	"could not find expected ':'",
	"did not find expected ',' or ']'",
	"did not find expected ',' or '}'",
}

// yamlError returns an error for a file with invalid YAML, with the line number that editors show.
func yamlError(name string, content []byte, err error) error {
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return fmt.Errorf("%s: %w", name, err)
	}
	if e.Mark.Line == 0 { // An error about the encoding has only a byte offset.
		before := content[:min(e.Mark.Index, len(content))]
		return fmt.Errorf("%s:%d: yaml: %s", name, 1+bytes.Count(before, []byte("\n")), e.Message)
	}
	number, column := e.Mark.Line, e.Mark.Column
	lines := bytes.Split(content, []byte("\n"))
	for i, line := range lines[:min(number, len(lines))] {
		if bytes.Contains(line, []byte(":\u00a0")) || bytes.HasPrefix(bytes.TrimLeft(line, " "), []byte("\u00a0")) {
			return fmt.Errorf("%s:%d: the line contains a no-break space, which YAML does not treat as a space: "+
				"replace it with a regular space", name, i+1)
		}
	}
	if number <= len(lines) && strings.Contains(e.Message, "cannot start any token") {
		line := lines[number-1]
		if bytes.HasPrefix(bytes.TrimLeft(line, " "), []byte("\t")) {
			return fmt.Errorf("%s:%d: the line is indented with a tab: YAML must be indented with spaces only", name, number)
		}
		if bytes.HasPrefix(line, []byte("```")) {
			return fmt.Errorf("%s:%d: this line is a Markdown code fence: remove it", name, number)
		}
		if column >= 1 && column <= len(line) {
			r, _ := utf8.DecodeRune(line[column-1:])
			return fmt.Errorf("%s:%d: a value that begins with %q has to be in quotes", name, number, r)
		}
	}
	text := fmt.Sprintf("%s: %s", e.Mark, e.Message)
	if e.ContextMsg != "" {
		text = fmt.Sprintf("%s at %s: %s", e.ContextMsg, e.ContextMark, text)
	}
	if e.Message == "mapping values are not allowed in this context" {
		text += "; a value that contains a colon followed by a space has to be in quotes"
	}
	if slices.Contains(unterminated, e.Message) {
		number = e.ContextMark.Line
	}
	return fmt.Errorf("%s:%d: yaml: %s", name, number, text)
}
