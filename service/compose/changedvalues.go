package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// QuestionLostValue means that a deployment would replace the value of a variable, although its user has not given a new one.
const QuestionLostValue api.QuestionKind = "lost-value"

// assignment says how a deployment has set a variable.
type assignment struct {
	value string
	// path is the env file that has set the variable, if any.
	path     string
	isStored bool
}

// isFromCommand reports whether the environment or the flags of the command have set the variable.
func (a assignment) isFromCommand() bool { return a.path == "" && !a.isStored }

// EnvFileChange names the variables to which an env file gives other values than the last deployment did.
type EnvFileChange struct {
	Path      string
	Variables []string
	// IsNew is true if the last deployment took no values from the file.
	IsNew bool
}

// ChangedByEnvFiles returns the sorted names of the variables that the env files of a deployment set, change or drop, by the
// path of the file. It leaves out the variables that the Compose files begin or cease to use.
func ChangedByEnvFiles(was, is *api.ComposeSources) map[string][]string {
	changed := map[string][]string{}
	compare := func(before, after map[string]assignment, counts func(name string) bool) {
		for name, now := range after {
			if then, wasSet := before[name]; counts(name) && (!wasSet || then.value != now.value) {
				changed[now.path] = append(changed[now.path], name)
			}
		}
		for name, then := range before {
			if _, isSet := after[name]; counts(name) && !isSet {
				changed[then.path] = append(changed[then.path], name)
			}
		}
	}
	compare(interpolated(was), interpolated(is), func(name string) bool {
		// The sources have a line that the Compose files do not use only if its file is also an env_file.
		return was.Needs(name) == is.Needs(name) || was.UsesAll != is.UsesAll
	})
	isCompared := map[string]bool{}
	for _, f := range is.EnvFiles {
		if !f.Interpolates && !isCompared[f.Path] {
			isCompared[f.Path] = true
			isSame := func(other api.EnvFile) bool { return other.Path == f.Path }
			compare(assignmentsIn(was, isSame), assignmentsIn(is, isSame), func(string) bool { return true })
		}
	}
	delete(changed, "")
	for path, names := range changed {
		changed[path] = slices.Compact(slices.Sorted(slices.Values(names)))
	}
	return changed
}

// LostValues returns a question for each variable that the Compose files still use, and that has lost the value of the last
// deployment. "shoal env rm", a line NAME= in an env file, and the emptied files ask for that, and cause no question.
func LostValues(was, is *api.ComposeSources, emptied []string) (questions []api.Question) {
	if len(is.Files)+len(is.EnvFiles)+len(is.Env) == 0 {
		return nil // The values were too large for the record.
	}
	before, after := interpolated(was), interpolated(is)
	for _, name := range is.Uses {
		then := before[name]
		now, isSet := after[name]
		isDropped := then.isStored || slices.Contains(emptied, then.path)
		if then.value == "" || isDropped || !slices.Contains(was.Uses, name) || name == "PWD" {
			continue
		}
		var problem string
		switch {
		case !isSet:
			problem = "is not set"
		case now.isFromCommand() && now.value == "": // CI systems pass an empty value for a secret that they do not have.
			problem = "is empty"
		case then.isFromCommand() && now.path != "" && now.value != "" && LocalValues(is)[name] != then.value:
			problem = "gets another value from " + now.path
		default:
			continue
		}
		text := fmt.Sprintf(`variable %s %s, but the last deployment had a value from %s: give that value again, or store it with `+
			`"shoal env set %[1]s"; to deploy without a value, write "%[1]s=" in an env file`, name, problem, cmp.Or(then.path, "its environment"))
		questions = append(questions, api.Question{Kind: QuestionLostValue, Subject: name, Text: text})
	}
	return questions
}

// interpolated returns the variables with which a deployment has filled in its Compose files.
func interpolated(sources *api.ComposeSources) map[string]assignment {
	all := assignmentsIn(sources, func(f api.EnvFile) bool { return f.Interpolates })
	for name, value := range sources.Env {
		all[name] = assignment{value: value.Reveal()}
	}
	addStored(all, sources)
	return all
}

// assignmentsIn returns the variables of some env files. A line that refers to other variables is compared as it is
// written, because a change of those variables does not come from this line.
func assignmentsIn(sources *api.ComposeSources, isWanted func(api.EnvFile) bool) map[string]assignment {
	all := map[string]assignment{}
	for _, f := range sources.EnvFiles {
		if !isWanted(f) {
			continue
		}
		for _, line := range statementsOf([]byte(f.Text.Reveal())) {
			value := line.value
			if strings.Contains(line.text, "$") {
				value = strings.TrimSpace(line.text)
			}
			all[line.name] = assignment{value: value, path: f.Path}
		}
		if f.Path == ".env" {
			addStored(all, sources)
		}
	}
	return all
}

// addStored adds the stack's variables, except those that only secrets use: a comparison would let callers guess their values.
func addStored(all map[string]assignment, sources *api.ComposeSources) {
	for _, v := range sources.Variables {
		if !slices.Contains(sources.SecretOnly, v.Name) {
			all[v.Name] = assignment{value: v.Value.Reveal(), isStored: true}
		}
	}
}
