package mutants

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

// switchesFile is the name of the file that the overlay adds to each edited package.
const switchesFile = "mutant_switches.go"

// replacement is an edit of one mutant.
type replacement struct {
	Edit
	mutant string
	// start is the offset of the old text in the file.
	start int
}

// apply returns the contents of all edited and added files, by their paths relative to root.
func apply(root string, mutants []Mutant) (map[string]string, error) {
	byFile := map[string][]replacement{}
	for _, mutant := range mutants {
		for _, edit := range mutant.Edits {
			byFile[edit.File] = append(byFile[edit.File], replacement{Edit: edit, mutant: mutant.Name})
		}
	}
	files := map[string]string{}
	var errs []error
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		text, pkg, err := editFile(root, file, byFile[file])
		if err != nil {
			errs = append(errs, err)
			continue
		}
		files[file] = text
		dir := filepath.Dir(file)
		files[filepath.Join(dir, switchesFile)] = switches(pkg, dir, mutants)
	}
	return files, errors.Join(errs...)
}

// editFile returns the edited text of a file, and the name of its package.
func editFile(root, file string, replacements []replacement) (text, pkg string, err error) {
	data, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		return "", "", fmt.Errorf("mutant %s: %w", replacements[0].mutant, err)
	}
	source := string(data)
	var names []string
	for i, r := range replacements {
		if count := strings.Count(source, r.Old); count != 1 {
			return "", "", fmt.Errorf("mutant %s: the old text occurs %d times in %s, but must occur once:\n%s", r.mutant, count, file, r.Old)
		}
		replacements[i].start = strings.Index(source, r.Old)
		names = append(names, r.mutant)
	}
	slices.SortStableFunc(replacements, func(a, b replacement) int { return a.start - b.start })

	var edited strings.Builder
	end := 0
	for i, r := range replacements {
		if r.start < end {
			return "", "", fmt.Errorf("edits of the mutants %s and %s overlap in %s: shorten the old texts", replacements[i-1].mutant, r.mutant, file)
		}
		edited.WriteString(source[end:r.start])
		edited.WriteString(switchWord().ReplaceAllString(r.New, switchName(r.mutant)))
		end = r.start + len(r.Old)
	}
	edited.WriteString(source[end:])

	parsed, err := parser.ParseFile(token.NewFileSet(), file, edited.String(), parser.SkipObjectResolution)
	if err != nil {
		return "", "", fmt.Errorf("syntax error after applying %s: %w", strings.Join(slices.Compact(names), ", "), err)
	}
	return edited.String(), parsed.Name.Name, nil
}

// switches returns a Go file with one variable for each mutant that edits the package in dir.
func switches(pkg, dir string, mutants []Mutant) string {
	var text strings.Builder
	// Inlining could turn the markers into machine instructions, where CheckBinary cannot find them.
	fmt.Fprintf(&text, `package %s

import mutantos "os"

var selectedMutant = %q + mutantos.Getenv(%q) + %q

//go:noinline
func isSelectedMutant(marker string) bool { return marker == selectedMutant }

`, pkg, markerStart, runner.MutantVariable, markerEnd)
	for _, mutant := range mutants {
		if slices.ContainsFunc(mutant.Edits, func(edit Edit) bool { return filepath.Dir(edit.File) == dir }) {
			fmt.Fprintf(&text, "var %s = isSelectedMutant(%q)\n", switchName(mutant.Name), marker(mutant.Name))
		}
	}
	return text.String()
}

func switchName(mutant string) string {
	return "mutant_" + strings.ReplaceAll(mutant, "-", "_")
}
