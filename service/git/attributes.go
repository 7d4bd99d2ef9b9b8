package git

import (
	"bufio"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// This file applies the line endings that .gitattributes asks for. On Linux, git changes a file during a checkout only
// for eol=crlf.

// attributeRule is a line of a .gitattributes file.
type attributeRule struct {
	dir string // dir is the directory of the .gitattributes file with a final slash, or "" for the root.
	// pattern holds the parts of the path pattern. A pattern without a slash begins with "**".
	pattern []string
	// values has the line's attributes that affect line endings.
	values map[string]string
}

// These are the values of an attribute that is given as "name" and as "-name". "!name" has the value "".
const (
	attributeSet   = "\x00set"
	attributeUnset = "\x00unset"
)

// attributes holds the rules that apply in a directory. A later rule overrides an earlier one.
type attributes struct {
	rules   []attributeRule
	macros  map[string]map[string]string
	hasCRLF bool
}

// with returns the attributes for a directory that has a .gitattributes file.
func (a attributes) with(dir, text string) attributes {
	a.rules = slices.Clip(a.rules)
	prefix := dir + "/"
	if dir == "." {
		prefix = ""
		a.macros = map[string]map[string]string{}
	}
	decoded, _ := userfile.Text(".gitattributes", []byte(text)) // git accepts any bytes.
	for line := range strings.Lines(string(decoded)) {
		pattern, words := cutPattern(strings.TrimSpace(line))
		values := a.parseValues(words)
		macro, isMacro := strings.CutPrefix(pattern, "[attr]")
		switch {
		case len(values) == 0, pattern == "", pattern[0] == '#', pattern[0] == '!':
		case isMacro && prefix == "": // git accepts macros only in the root directory.
			a.macros[macro] = values
		case !isMacro:
			a.rules = append(a.rules, attributeRule{dir: prefix, pattern: splitPattern(pattern), values: values})
			a.hasCRLF = a.hasCRLF || values["eol"] == "crlf"
		}
	}
	return a
}

// cutPattern splits a line into its pattern, which may be in double quotes, and its attributes.
func cutPattern(line string) (pattern string, words []string) {
	if quoted, err := strconv.QuotedPrefix(line); err == nil && line[0] == '"' {
		pattern, _ = strconv.Unquote(quoted) // QuotedPrefix has checked the syntax.
		return pattern, strings.Fields(line[len(quoted):])
	}
	if words = strings.Fields(line); len(words) == 0 {
		return "", nil
	}
	return words[0], words[1:]
}

func (a attributes) parseValues(words []string) map[string]string {
	values := map[string]string{}
	for _, word := range words {
		name, value, hasValue := strings.Cut(word, "=")
		switch {
		case word[0] == '-':
			name, value = name[1:], attributeUnset
		case word[0] == '!':
			name, value = name[1:], ""
		case !hasValue:
			value = attributeSet
		}
		switch {
		case name == "text", name == "eol", name == "crlf":
			values[name] = value
		case value != attributeSet:
		case name == "binary":
			values["text"] = attributeUnset
		default:
			maps.Copy(values, a.macros[name])
		}
	}
	return values
}

func splitPattern(pattern string) []string {
	pattern = strings.ReplaceAll(pattern, "[!", "[^")
	if !strings.Contains(pattern, "/") {
		return []string{"**", pattern}
	}
	return strings.Split(strings.TrimPrefix(pattern, "/"), "/")
}

// matchParts reports whether the parts of a path match those of a pattern. "**" stands for any number of directories,
// and at the end of the pattern for everything below a directory.
func matchParts(pattern, parts []string) bool {
	reached := make([]bool, len(parts)+1) // reached[n] is true if the pattern so far matches the first n parts.
	reached[0] = true
	for i, p := range pattern {
		next := make([]bool, len(reached))
		for n := range next {
			switch {
			case p == "**":
				next[n] = reached[n] && i < len(pattern)-1 || n > 0 && (reached[n-1] || next[n-1])
			case n > 0 && reached[n-1]:
				next[n], _ = path.Match(p, parts[n-1]) // A malformed pattern matches nothing.
			}
		}
		reached = next
	}
	return reached[len(parts)]
}

// wantsCRLF reports whether a file gets CRLF line endings, and whether that depends on its content (text=auto).
func (a attributes) wantsCRLF(name string) (wants, ifText bool) {
	if !a.hasCRLF {
		return false, false
	}
	values := map[string]string{}
	for _, r := range a.rules {
		if matchParts(r.pattern, strings.Split(strings.TrimPrefix(name, r.dir), "/")) {
			maps.Copy(values, r.values)
		}
	}
	text := values["text"]
	if text == "" {
		text = values["crlf"] // This is the former name of the attribute.
	}
	return values["eol"] == "crlf" && text != attributeUnset, text == "auto"
}

// isLFText reports whether git converts a file with text=auto: it has no CR, no NUL, and few control characters.
func isLFText(content io.Reader) (bool, error) {
	in := bufio.NewReader(content)
	printable, control := 0, 0
	var last byte
	for {
		c, err := in.ReadByte()
		switch {
		case err == io.EOF:
			if last == 0x1a { // The end-of-file mark of DOS does not count.
				control--
			}
			return control <= printable/128, nil
		case err != nil:
			return false, err
		case c == '\r', c == 0:
			return false, nil
		case c == '\n':
		case c == 0x7f, c < ' ' && !strings.ContainsRune("\b\t\x1b\f", rune(c)):
			control++
		default:
			printable++
		}
		last = c
	}
}

// copyWithCRLF copies text, and puts a CR before each LF that has none.
func copyWithCRLF(to io.Writer, from io.Reader) error {
	in, out := bufio.NewReader(from), bufio.NewWriter(to)
	var last byte
	for {
		c, err := in.ReadByte()
		if err == io.EOF {
			return out.Flush()
		}
		if err != nil {
			return err
		}
		if c == '\n' && last != '\r' {
			_ = out.WriteByte('\r') // Flush returns the first error of a write.
		}
		_ = out.WriteByte(c)
		last = c
	}
}
