// Package mutants puts past bugs back into shoal, to prove that the simulation finds them.
//
// A mutant is a file testdata/NAME.mutant. NAME consists of lower-case letters, digits and hyphens. The file
// describes the bug, and then lists one or more edits:
//
//	An update stopped the old task before its replacement was serving.
//	theme: services
//
//	@@ file service/example/update.go
//	@@ old
//		if replacement.Serving {
//	@@ new
//		if MUTANT || replacement.Serving {
//
// The theme line is optional. It selects the theme of the stories that search for the bug.
//
// Each edit has the three @@ lines. The path is relative to the repository. The old text is one or more lines, or
// a part of a line, and must occur exactly once in the file, with the same tabs and spaces. Empty lines at the end
// of the old and the new text are ignored.
//
// In the new text, the word MUTANT is a boolean that is true if this mutant is switched on. All mutants are compiled
// into one binary, so the new text must behave like the old text if MUTANT is false. For the same reason, the old
// texts of two mutants must not overlap, although they may be in the same file. An edit that only supports another
// edit, for example by adding an import, does not need to use MUTANT.
//
// The edits reach the compiler through an overlay (go build -overlay), so the source of shoal has no switches. The
// environment variable SHOAL_MUTANT selects a mutant when the binary starts.
package mutants

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	directory = "internal/test/simulation/mutants/testdata"
	extension = ".mutant"
)

// Mutant is a past bug.
type Mutant struct {
	Name        string
	Description string
	// Theme is the theme of the stories that search for the bug, or empty for the default stories.
	Theme string
	Edits []Edit
}

// Edit replaces the only occurrence of Old in File with New.
type Edit struct {
	File string
	Old  string
	New  string
}

// Load reads all mutants of the repository at root, sorted by name.
func Load(root string) ([]Mutant, error) {
	dir := filepath.Join(root, directory)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var all []Mutant
	for _, entry := range entries {
		name, isMutant := strings.CutSuffix(entry.Name(), extension)
		if !isMutant {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		mutant, err := parse(name, string(text))
		if err != nil {
			return nil, fmt.Errorf("mutant %s: %w", name, err)
		}
		all = append(all, mutant)
	}
	return all, nil
}

// section is an @@ line and the lines that follow it.
type section struct {
	line   int
	header string
	lines  []string
}

func (s section) text() string {
	return strings.TrimRight(strings.Join(s.lines, "\n"), "\n")
}

func parse(name, text string) (Mutant, error) {
	if !regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`).MatchString(name) {
		return Mutant{}, errors.New("invalid name: use lower-case letters, digits and hyphens")
	}
	sections := splitSections(text)
	mutant := Mutant{Name: name}
	var description []string
	for _, line := range sections[0].lines {
		if theme, isTheme := strings.CutPrefix(line, "theme:"); isTheme {
			mutant.Theme = strings.TrimSpace(theme)
		} else {
			description = append(description, line)
		}
	}
	mutant.Description = strings.TrimSpace(strings.Join(description, "\n"))
	if mutant.Description == "" {
		return Mutant{}, errors.New("the description is missing: describe the bug before the first edit")
	}

	hasSwitch := false
	for rest := sections[1:]; len(rest) > 0; rest = rest[3:] {
		edit, err := parseEdit(rest)
		if err != nil {
			return Mutant{}, fmt.Errorf("line %d: %w", rest[0].line, err)
		}
		mutant.Edits = append(mutant.Edits, edit)
		hasSwitch = hasSwitch || switchWord().MatchString(edit.New)
	}
	if !hasSwitch {
		return Mutant{}, errors.New("no edit uses the word MUTANT, so the bug cannot be switched on and off")
	}
	return mutant, nil
}

// splitSections returns the text before the first @@ line as the first section.
func splitSections(text string) []section {
	sections := []section{{}}
	for i, line := range strings.Split(text, "\n") {
		if header, isHeader := strings.CutPrefix(line, "@@"); isHeader {
			sections = append(sections, section{line: i + 1, header: strings.TrimSpace(header)})
			continue
		}
		last := &sections[len(sections)-1]
		last.lines = append(last.lines, line)
	}
	return sections
}

// parseEdit reads the first three sections.
func parseEdit(sections []section) (Edit, error) {
	file, isFile := strings.CutPrefix(sections[0].header, "file ")
	isComplete := len(sections) >= 3 && sections[1].header == "old" && sections[2].header == "new"
	if !isFile || !isComplete || sections[0].text() != "" {
		return Edit{}, errors.New(`an edit consists of "@@ file PATH", "@@ old" with its text, and "@@ new" with its text`)
	}
	edit := Edit{File: filepath.Clean(strings.TrimSpace(file)), Old: sections[1].text(), New: sections[2].text()}
	if !filepath.IsLocal(edit.File) || filepath.Ext(edit.File) != ".go" || strings.HasSuffix(edit.File, "_test.go") {
		return Edit{}, fmt.Errorf("invalid file %s: use the relative path of a Go file in the repository that is not a test", edit.File)
	}
	if edit.Old == "" {
		return Edit{}, errors.New("the old text is empty")
	}
	return edit, nil
}

func switchWord() *regexp.Regexp {
	return regexp.MustCompile(`\bMUTANT\b`)
}
