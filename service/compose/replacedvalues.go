package compose

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// This file keeps the values of the last deployment that a command would replace although its user has not asked for that.

// addEarlierFiles adds the env files for interpolation of the last deployment that are missing here, or whose --env-file
// the user has forgotten.
func (s *inputs) addEarlierFiles(found *Discovery) {
	var earlier, missing []string
	for _, f := range s.cluster.EnvFiles {
		path := absolute(s.dir, filepath.FromSlash(f.Path))
		info, err := os.Stat(path)
		isRegular := err == nil && info.Mode().IsRegular()
		if !f.Interpolates {
			continue
		}
		if isRegular && info.Size() == 0 {
			s.emptied = append(s.emptied, f.Path)
			continue
		}
		isRead := slices.Contains(s.variableFiles, path)
		isMissing := !isRead && !found.disk.isFile(path)
		isForgotten := !isRead && len(found.in.EnvFiles) == 0 && !s.isDotEnv(path)
		if isMissing {
			missing = append(missing, path)
		}
		if isForgotten {
			s.remember(path, isRegular)
		}
		if isRead || isMissing || isForgotten {
			earlier = append(earlier, path)
		}
	}
	s.hasMissingFile = s.hasMissingFile || len(missing)+len(s.forgotten) > 0
	if len(s.forgotten) > 0 {
		s.variableFiles = earlier // As with the flag, a .env file that the last deployment has not read does not apply.
	} else {
		s.variableFiles = append(missing, s.variableFiles...)
	}
}

// remember continues with an env file that only the last deployment has named.
func (s *inputs) remember(path string, isRegular bool) {
	s.forgotten = append(s.forgotten, path)
	// The request also brings the question about an author with fewer privileges, who must not choose a file of this machine.
	kept, err := s.missingEnvText(path, fs.ErrNotExist)
	switch {
	case err != nil: // Reading the file reports the error.
	case isRegular:
		s.notes = append(s.notes, fmt.Sprintf("using --env-file %s, as the last release did; to change that, name another file", s.key(path)))
	default:
		s.envTexts[path] = kept // A path such as /dev/stdin means something else in this command.
	}
}

// askAboutOtherSettings adds a question if a forgotten env file would have selected other Compose files or profiles. They
// were chosen before the cluster was asked.
func (s *inputs) askAboutOtherSettings() {
	for _, name := range []string{fileVariable, profilesVariable} {
		if len(s.forgotten) == 0 || s.local[name] == s.env[name] {
			continue
		}
		text := fmt.Sprintf("the last deployment had --env-file %s, and %s has another value without that flag: "+
			"add the flag, or name another file with it", s.key(s.forgotten[0]), name)
		s.questions = append(s.questions, api.Question{Kind: QuestionLostValue, Subject: name, Text: text})
	}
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
