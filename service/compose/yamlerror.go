package compose

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

var (
	// yamlLine matches a line number in an error of the YAML library.
	yamlLine = lazyregexp.New(`line (\d+)`)
	// yamlPlace matches the last line and column position in an error of the YAML library.
	yamlPlace = lazyregexp.New(`^(.*)line (\d+)(?:, column (\d+))?: (.*)$`)
	// yamlOffset matches a YAML error that gives a byte offset instead of a line number.
	yamlOffset = lazyregexp.New(`^offset (\d+): (.*)$`)
	// yamlOpen matches YAML errors about an unterminated construct, such as a missing quote or bracket. For
	// these errors, the useful position is the line where the construct begins.
	yamlOpen = lazyregexp.New(`at line (\d+).*: (?:found unexpected end of stream|could not find expected ':'|did not find expected ',' or '[]}]')$`)
)

// yamlError returns an error for a file with invalid YAML, with the line number that editors show.
func yamlError(name string, content []byte, err error) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if strings.Contains(text, "while parsing") { // The YAML library's parser counts lines from 0, but its scanner counts from 1.
		text = yamlLine().ReplaceAllStringFunc(text, func(place string) string {
			n, _ := strconv.Atoi(strings.TrimPrefix(place, "line "))
			return fmt.Sprintf("line %d", n+1)
		})
	}
	if at := yamlOffset().FindStringSubmatch(text); at != nil {
		offset, _ := strconv.Atoi(at[1])
		return fmt.Errorf("%s:%d: yaml: %s", name, 1+bytes.Count(content[:min(offset, len(content))], []byte("\n")), at[2])
	}
	place := yamlPlace().FindStringSubmatch(text)
	if place == nil {
		if _, message, ok := strings.Cut(text, " at line "); ok && strings.Contains(message, ": ") {
			place = yamlPlace().FindStringSubmatch("line " + message)
		}
	}
	if place == nil {
		return fmt.Errorf("%s: yaml: %s", name, text)
	}
	number, _ := strconv.Atoi(place[2])
	column, _ := strconv.Atoi(place[3])
	lines := bytes.Split(content, []byte("\n"))
	for i, line := range lines[:min(number, len(lines))] {
		if bytes.Contains(line, []byte(":\u00a0")) || bytes.HasPrefix(bytes.TrimLeft(line, " "), []byte("\u00a0")) {
			return fmt.Errorf("%s:%d: the line contains a no-break space, which YAML does not treat as a space: "+
				"replace it with a regular space", name, i+1)
		}
	}
	if number >= 1 && number <= len(lines) && strings.Contains(text, "cannot start any token") {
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
	if strings.HasSuffix(text, "mapping values are not allowed in this context") {
		text += "; a value that contains a colon followed by a space has to be in quotes"
	}
	if open := yamlOpen().FindStringSubmatch(text); open != nil {
		number, _ = strconv.Atoi(open[1])
	}
	return fmt.Errorf("%s:%d: yaml: %s", name, number, text)
}
