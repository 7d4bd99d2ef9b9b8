package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

// ImportEnvFile returns the variables of an env file that a stack can store, and warnings. It refuses a file whose values
// depend on other variables: a stored value is plain text, so the reference would be lost.
func ImportEnvFile(name string, content []byte, keys *encrypted.Keys) (values map[string]string, warnings []string, err error) {
	text, wasEncrypted, err := Input{Keys: keys}.disk().decodeText(name, content)
	if err != nil {
		return nil, nil, err
	}
	if kind, _ := encryption(name, text); kind != encrypted.Plain {
		return nil, nil, fmt.Errorf(`nothing was imported, because %s is encrypted with %s: run "shoal env import" with --decrypt`, name, kind)
	}
	if values, warnings, err = parseEnvText(name, text, wasEncrypted, keys); err != nil {
		return nil, nil, err
	}
	// The error does not name what a line refers to, because the text after a $ may be part of a password.
	if names := withOuterReferences(text); len(names) > 0 {
		return nil, nil, fmt.Errorf("nothing was imported, because a variable that %s does not set is used in the value of %s: "+
			"write the value itself, or remove the line; to keep a $, put the value in single quotes", name, strings.Join(names, ", "))
	}
	for _, variable := range slices.Sorted(maps.Keys(values)) {
		if err := api.CheckVariableName(variable); err != nil {
			warnings = append(warnings, "skipped a line: "+err.Error())
			delete(values, variable)
		}
	}
	return values, warnings, nil
}

// withOuterReferences returns the variables of an env file that refer to a variable that no earlier line defines.
func withOuterReferences(text []byte) (names []string) {
	isComplete := map[string]bool{}
	for _, line := range statementsOf(text) {
		isOuter := false
		line.evaluate(func(name string) (string, bool) {
			isOuter = isOuter || !isComplete[name]
			return " ", true
		})
		isComplete[line.name] = !isOuter
		if isOuter && api.CheckVariableName(line.name) == nil {
			names = append(names, line.name)
		}
	}
	return names
}
