package encrypted

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
)

// readDotenv parses a SOPS file in the dotenv format, which has one value per line.

func readDotenv(data []byte) ([]table, error) {
	var values, meta table
	for i, line := range strings.Split(string(data), "\n") {
		key, value, ok := strings.Cut(line, "=")
		value = strings.ReplaceAll(value, `\n`, "\n")
		switch {
		case strings.TrimSpace(line) == "":
		case line[0] == '#':
			values = append(values, entry{value: comment{text: line[1:]}})
		case !ok:
			return nil, fmt.Errorf("line %d does not have the form NAME=VALUE", i+1)
		case strings.HasPrefix(key, "sops_"):
			meta = append(meta, entry{strings.TrimPrefix(key, "sops_"), value})
		default:
			values = append(values, entry{key, value})
		}
	}
	return []table{append(values, entry{"sops", meta})}, nil
}

func writeDotenv(parts []table) ([]byte, error) {
	var out bytes.Buffer
	for _, e := range parts[0] {
		if c, ok := e.value.(comment); ok {
			fmt.Fprintf(&out, "#%s\n", c.text)
		} else {
			fmt.Fprintf(&out, "%s=%s\n", e.key, strings.ReplaceAll(lineValue(e.value), "\n", `\n`))
		}
	}
	return out.Bytes(), nil
}

// lineValue formats a value for a dotenv or INI file. The value is a string, unless the file was converted
// from another format.
func lineValue(value any) string {
	if b, ok := value.(bool); ok {
		return strconv.FormatBool(b)
	}
	return scalarText(value)
}

// defaultSection is the name of the section for the keys that come before the first section header of an INI file.
const defaultSection = "DEFAULT"

// readINI parses an INI file as sops writes it. A comment above a section header becomes the first entry of
// that section. A comment above a key becomes the entry after that key.
func readINI(data []byte) ([]table, error) {
	var file, section table
	name := defaultSection
	var notes []string
	takeNotes := func() {
		if len(notes) > 0 {
			section, notes = append(section, entry{value: comment{text: strings.TrimLeft(strings.Join(notes, "\n"), ";# ")}}), nil
		}
	}
	for rest := string(data); ; {
		if rest = strings.TrimLeft(rest, " \t\n"); rest == "" {
			return []table{append(file, entry{name, section})}, nil
		}
		line, after, _ := strings.Cut(rest, "\n")
		switch line[0] {
		case ';', '#':
			notes, rest = append(notes, line), after
			continue
		case '[':
			file = append(file, entry{name, section})
			name, section, rest = strings.TrimSuffix(strings.TrimSpace(line[1:]), "]"), nil, after
		default:
			key, tail := iniWord(rest, "=\n")
			tail, ok := strings.CutPrefix(strings.TrimLeft(tail, " "), "=")
			if !ok {
				return nil, fmt.Errorf("line %d does not have the form NAME = VALUE", 1+bytes.Count(data[:len(data)-len(rest)], []byte("\n")))
			}
			var value string
			value, rest = iniWord(strings.TrimLeft(tail, " "), "\n")
			section = append(section, entry{key, value})
		}
		takeNotes()
	}
}

// iniWord returns the INI key or value at the start of text. An unquoted key or value stops before the first
// of the delimiter characters in the "ends" parameter.
func iniWord(text, ends string) (word, rest string) {
	for _, quote := range []string{`"""`, "`"} {
		if inner, ok := strings.CutPrefix(text, quote); ok {
			word, rest, _ = strings.Cut(inner, quote)
			return word, rest
		}
	}
	end := strings.IndexAny(text, ends)
	if end < 0 {
		end = len(text)
	}
	word = strings.TrimSpace(text[:end])
	if len(word) > 1 && word[0] == '"' && strings.IndexByte(word[1:], '"') == len(word)-2 {
		word = word[1 : len(word)-1]
	}
	return word, text[end:]
}

func writeINI(parts []table) ([]byte, error) {
	var sections []string
	for i, s := range parts[0] {
		entries, _ := s.value.(table)
		head := "[" + s.key + "]\n"
		if i == 0 && s.key == defaultSection {
			head = ""
		}
		if text := iniSection(head, entries); text != "" {
			sections = append(sections, text)
		}
	}
	return []byte(strings.Join(sections, "\n")), nil
}

func iniSection(head string, entries table) string {
	width := 0
	for _, e := range entries {
		width = max(width, len(iniKey(e.key)))
	}
	lines := []string{head}
	for _, e := range entries {
		c, isComment := e.value.(comment)
		if !isComment {
			key := iniKey(e.key)
			lines = append(lines, key+strings.Repeat(" ", width-len(key))+" = "+iniValue(lineValue(e.value))+"\n")
			continue
		}
		var above strings.Builder
		for line := range strings.SplitSeq(c.text, "\n") {
			mark := ";"
			if strings.IndexAny(line, ";#") == 0 {
				mark, line = line[:1], line[1:]
			}
			above.WriteString(mark + " " + strings.TrimSpace(line) + "\n")
		}
		lines[len(lines)-1] = above.String() + lines[len(lines)-1]
	}
	return strings.Join(lines, "")
}

func iniKey(key string) string {
	switch {
	case strings.ContainsAny(key, `"=:`):
		return "`" + key + "`"
	case strings.Contains(key, "`"):
		return `"""` + key + `"""`
	}
	return key
}

func iniValue(value string) string {
	switch {
	case strings.ContainsAny(value, "\n`"):
		return `"""` + value + `"""`
	case strings.ContainsAny(value, "#;"):
		return "`" + value + "`"
	case strings.TrimSpace(value) != value:
		return `"` + value + `"`
	}
	return value
}
