// Package known has the list of known failures: the steps of the example app's life cycle test and the cells of the
// simulation's matrix that shoal does not pass yet. A listed check still runs, and fails its test if it passes, so
// the list cannot go stale. The list must be empty at a release.
package known

import (
	_ "embed"
	"fmt"
	"strings"
)

// File is the path of the list, relative to the top of the repository.
const File = "internal/test/known/failures.txt"

//go:embed failures.txt
var listed string

// Failure is one entry of the list.
type Failure struct {
	// Symptom is a part of the expected error. Without it, an entry would also hide new bugs in the same check.
	Symptom string
	// Reason says what shoal cannot do yet.
	Reason string
}

// List has the known failures by the names of their checks.
type List map[string]Failure

// Load returns the entries of File.
func Load() (List, error) {
	return parse(listed)
}

func parse(text string) (List, error) {
	list := List{}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, rest, _ := strings.Cut(line, "|")
		symptom, reason, _ := strings.Cut(rest, "|")
		name = strings.TrimSpace(name)
		failure := Failure{Symptom: strings.TrimSpace(symptom), Reason: strings.TrimSpace(reason)}
		if name == "" || failure.Symptom == "" || failure.Reason == "" {
			return nil, fmt.Errorf("%s:%d: %q does not have the form NAME | SYMPTOM | REASON", File, i+1, line)
		}
		if _, isListed := list[name]; isListed {
			return nil, fmt.Errorf("%s:%d: %s is listed twice", File, i+1, name)
		}
		list[name] = failure
	}
	return list, nil
}

// Check compares the result of a check with the list. It returns nil if an unlisted check has passed, or if a listed
// check has failed with its symptom.
func (l List) Check(name string, result error) error {
	failure, isListed := l[name]
	switch {
	case !isListed:
		return result
	case result == nil:
		return fmt.Errorf("%s passes now: remove it from %s", name, File)
	case !strings.Contains(result.Error(), failure.Symptom):
		return fmt.Errorf("%s is known to fail with %q, but it failed in another way: %w", name, failure.Symptom, result)
	}
	return nil
}
