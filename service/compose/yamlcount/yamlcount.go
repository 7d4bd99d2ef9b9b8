// Package yamlcount counts the entries of a YAML text without parsing it. The YAML library needs about 350 bytes of
// memory for each entry and has no limit of its own, so callers check the count before they give it a text.
package yamlcount

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// Max limits the number of entries in a YAML file. Each key, value, mapping and list is one entry.
const Max = 200_000

// ErrTooMany means that a text has more than Max entries.
var ErrTooMany = fmt.Errorf("more than %d entries: remove entries, or split the file", Max)

// Check returns ErrTooMany if a text has more than Max entries, not counting those that its aliases add.
// A valid text that passes has at most four times as many entries.
func Check(text []byte) error {
	text, _ = userfile.Text("", text) // The parser reports invalid bytes.
	if atLeast(string(text)) > Max {
		return ErrTooMany
	}
	return nil
}

// atLeast returns a lower bound for the number of entries in a valid text. The result for the part after a syntax error
// does not matter, because the parser stops there.
func atLeast(text string) int {
	lineBreaks := strings.NewReplacer("\r\n", "\n", "\r", "\n", "\u0085", "\n", "\u2028", "\n", "\u2029", "\n")
	s := scanner{text: lineBreaks.Replace(text), indent: -1, keyColumn: -1}
	for s.skipSpace(); s.at < len(s.text); s.skipSpace() {
		s.token()
	}
	return max(s.values, s.indicators)
}

// scanner finds the tokens of a YAML text. It knows just enough of the syntax to skip scalars and comments, in which
// any character may appear.
type scanner struct {
	text      string
	at        int
	lineStart int

	brackets  int // the number of open [ and {
	indent    int // the column of the innermost indented list or mapping
	keyColumn int // the column of the first token that a colon on this line would turn into a key, or -1

	// values counts the scalars, aliases and opening brackets. An empty value has no token, so indicators counts
	// the characters that each imply an entry.
	values, indicators int
}

// token skips and counts the token at the current position.
func (s *scanner) token() {
	c, column := s.text[s.at], s.at-s.lineStart
	switch {
	case s.isDocumentMarker():
		s.at += len("---")
		s.indent = -1
		if c == '-' {
			s.indicators++
		}
		return
	case c == '%' && column == 0, c == '#':
		s.skipUntil("\n")
		return
	case s.brackets == 0 && strings.IndexByte("-?:", c) >= 0 && s.isBlank(s.at+1):
		s.indent = column
		if c == ':' && s.keyColumn >= 0 {
			s.indent = s.keyColumn
		}
		s.keyColumn = -1
		s.indicators++
		s.at++
		return
	}
	if s.keyColumn < 0 {
		s.keyColumn = column
	}
	s.content(c)
}

// content skips and counts a token that is part of a key or a value, and begins with the character c.
func (s *scanner) content(c byte) {
	s.at++
	switch {
	case c == '[' || c == '{':
		s.brackets++
		s.values++
	case c == ']' || c == '}':
		s.brackets = max(0, s.brackets-1)
	case c == ',':
		s.indicators++
	case (c == ':' || c == '?') && s.brackets > 0:
		// The entries around these characters are counted by their commas.
	case c == '!':
		s.skipTag()
	case c == '&':
		s.skipUntil(" \t\n,[]{}")
	case c == '*':
		s.values++
		s.skipAlias()
	case c == '"' || c == '\'':
		s.values++
		s.skipQuoted(c)
	case c == '|' || c == '>':
		s.values++
		s.skipIndentedLines()
	default:
		s.values++
		s.skipPlain()
	}
}

func (s *scanner) isBlank(at int) bool {
	return at >= len(s.text) || s.text[at] == ' ' || s.text[at] == '\t' || s.text[at] == '\n'
}

func (s *scanner) isDocumentMarker() bool {
	rest := s.text[s.at:]
	return s.at == s.lineStart && (strings.HasPrefix(rest, "---") || strings.HasPrefix(rest, "...")) && s.isBlank(s.at+len("---"))
}

// next skips one character.
func (s *scanner) next() {
	s.at++
	if s.text[s.at-1] == '\n' {
		s.lineStart = s.at
		if s.brackets == 0 {
			s.keyColumn = -1
		}
	}
}

func (s *scanner) skipSpace() {
	for s.at < len(s.text) && s.isBlank(s.at) {
		s.next()
	}
}

// skipUntil stops at the first of some characters, which must include the line break.
func (s *scanner) skipUntil(characters string) {
	for s.at < len(s.text) && strings.IndexByte(characters, s.text[s.at]) < 0 {
		s.at++
	}
}

func (s *scanner) skipTag() {
	if s.brackets > 0 && !strings.HasPrefix(s.text[s.at:], "<") {
		s.skipUntil(" \t\n,[]{}")
		return
	}
	s.skipUntil(" \t\n")
}

// skipAlias leaves a colon that ends the alias, because the alias is then a key.
func (s *scanner) skipAlias() {
	s.skipUntil(" \t\n,[]{}")
	if s.text[s.at-1] == ':' {
		s.at--
	}
}

func (s *scanner) skipQuoted(quote byte) {
	for s.at < len(s.text) {
		c := s.text[s.at]
		s.next()
		isEscape := c == '\\' && quote == '"' || c == '\'' && quote == '\'' && strings.HasPrefix(s.text[s.at:], "'")
		switch {
		case isEscape && s.at < len(s.text):
			s.next()
		case c == quote:
			return
		}
	}
}

// skipPlain skips the rest of a scalar without quotes.
func (s *scanner) skipPlain() {
	for ; s.at < len(s.text); s.next() {
		switch c := s.text[s.at]; {
		case c == ':' && s.isBlank(s.at+1), c == '#' && s.isBlank(s.at-1):
			return
		case s.brackets > 0 && strings.IndexByte(",[]{}", c) >= 0:
			return
		case s.brackets == 0 && c == '\n':
			s.skipIndentedLines()
			return
		}
	}
}

// skipIndentedLines skips the rest of the line, and the lines that continue a scalar because they are indented more
// than its list or mapping.
func (s *scanner) skipIndentedLines() {
	for {
		s.skipUntil("\n")
		s.skipSpace()
		if s.at == len(s.text) || s.at-s.lineStart <= s.indent || s.isDocumentMarker() {
			return
		}
	}
}
