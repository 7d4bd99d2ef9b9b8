package compose

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// This file finds the values of the last deployment that a command would replace although its user has not asked for that.

// questionReplacedValues means that variables would lose the values that an env file of the last deployment gave them.
const questionReplacedValues api.QuestionKind = "replaced-values"

// askAboutUnnamedFiles adds a question for each --env-file that the user may have forgotten. Leaving out the flag is also
// the way to return to .env and the defaults, so the command is not refused.
func (s *inputs) askAboutUnnamedFiles() {
	for _, path := range s.unnamed {
		key := s.key(path)
		text := ""
		if !slices.Contains(s.variableFiles, path) {
			// An empty file is the way to drop the values.
			if info, err := os.Stat(path); err == nil && info.Size() > 0 {
				text = fmt.Sprintf("the last deployment took variables from %s, which this command does not read: "+
					"to keep their values, add --env-file %[1]s", key)
			}
		} else if names := s.replacedIn(path); len(names) > 0 {
			text = fmt.Sprintf("the last deployment took variables from %s, and the .env file here replaces %s: "+
				`to keep the values, deploy without .env, or store them with "shoal env set"`, key, strings.Join(names, ", "))
		}
		isAsked := slices.ContainsFunc(s.questions, func(q api.Question) bool { return q.Text == text })
		if text != "" && !isAsked {
			s.questions = append(s.questions, api.Question{Kind: questionReplacedValues, Subject: key, Text: text})
		}
	}
}

// replacedIn returns the variables of a kept file to which a file on this machine gives another value.
func (s *inputs) replacedIn(kept string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(s.env)) {
		path := s.fileOf(name)
		if path == "" || s.envTexts[path].isKept {
			continue
		}
		earlier, wasSet := s.fileValues[kept][name]
		// The content of a secret cannot be compared, so it counts as replaced if its file is new to the stack.
		filledSecret := s.inSecrets[name] && slices.Contains(slices.Collect(maps.Values(s.cluster.DataFrom)), variableSource+name)
		if wasSet && s.used[name] && earlier != s.env[name] || !wasSet && filledSecret && !s.wasRead(s.key(path)) {
			names = append(names, name)
		}
	}
	return names
}

// fileOf returns the env file that a variable has its value from, or "".
func (s *inputs) fileOf(name string) string {
	if _, inShell := s.shell[name]; inShell || slices.Contains(s.cluster.Variables, name) {
		return ""
	}
	for _, path := range slices.Backward(s.variableFiles) {
		if _, ok := s.fileValues[path][name]; ok {
			return path
		}
	}
	return ""
}

// wasRead reports whether the record of the last deployment has an env file.
func (s *inputs) wasRead(key string) bool {
	return slices.ContainsFunc(s.cluster.EnvFiles, func(had api.EnvFile) bool { return had.Path == key })
}

// fillsSecret reports whether a secret may have its content from an env file. The record has no such line, but must name
// the file, so that the next deployment notices if the file is left out.
func (s *inputs) fillsSecret(f *envText) bool {
	statements := statementsOf(f.text)
	for name := range s.inSecrets {
		_, isSet := s.env[name]
		isDefined := slices.ContainsFunc(statements, func(line statement) bool { return line.name == name })
		isKept := !isSet && (f.isKept || s.isRendering)
		if (isDefined || isKept) && !slices.Contains(s.cluster.Variables, name) {
			return true
		}
	}
	return false
}

// differsFromShell reports whether the environment of the command overrides a line of an env file with another value.
// Such a line was never deployed, so it must not be kept.
func (s *inputs) differsFromShell(line statement) bool {
	value, inShell := s.shell[line.name]
	if !inShell {
		return false
	}
	// A line such as TAG=${TAG:-latest} has the shell's value only in this command.
	others := maps.Clone(s.env)
	delete(others, line.name)
	return line.evaluate(firstOf(others))[line.name] != value
}

// LocalValues returns the values of a deployment's env files and environment. It has none that only secrets have used.
func LocalValues(sources *api.ComposeSources) map[string]string {
	shell := secret.MapValues(sources.Env, secret.Value.Reveal)
	stored, values := map[string]string{}, map[string]string{}
	for _, v := range sources.Variables {
		stored[v.Name] = v.Value.Reveal()
	}
	for _, f := range sources.EnvFiles {
		if !f.Interpolates && f.Path != ".env" {
			continue
		}
		for _, line := range statementsOf([]byte(f.Text.Reveal())) {
			maps.Copy(values, line.evaluate(firstOf(stored, shell, values)))
		}
	}
	maps.Copy(values, shell)
	return values
}
