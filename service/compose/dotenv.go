package compose

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"

	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

// This file reads env files in the syntax of Docker Compose, and warns where a file may not mean what its author thinks.

// lookupFunc returns the value of a variable, and reports whether the variable is set.
type lookupFunc = func(name string) (string, bool)

// firstOf returns a function that looks up a variable in the first of the maps that has it.
func firstOf(sources ...map[string]string) lookupFunc {
	return func(name string) (string, bool) {
		for _, source := range sources {
			if value, ok := source[name]; ok {
				return value, true
			}
		}
		return "", false
	}
}

// readInterpretedEnvFile reads an env file the way Docker Compose does: it interprets quotes, escape sequences and
// variable references.
func (d disk) readInterpretedEnvFile(path string, lookup lookupFunc) (map[string]string, error) {
	data, wasEncrypted, err := d.readText(path)
	if err != nil {
		return nil, err
	}
	return d.interpretEnvFile(path, data, wasEncrypted, lookup)
}

// parseEnvText returns the variables of a decoded env file as Docker Compose reads them, and warnings. The file can refer
// only to its own variables.
func parseEnvText(name string, text []byte, wasEncrypted bool, keys *encrypted.Keys) (values map[string]string, warnings []string, err error) {
	d := Input{Keys: keys}.disk()
	d.warn = func(text string) { warnings = append(warnings, text) }
	values, err = d.interpretEnvFile(name, text, wasEncrypted, firstOf())
	return values, warnings, err
}

func (d disk) interpretEnvFile(path string, data []byte, wasEncrypted bool, lookup lookupFunc) (map[string]string, error) {
	unset := map[string]bool{}
	parsed := map[string]string{}
	err := expandVariables(path, data, func(name string) (string, bool) {
		value, ok := lookup(name)
		if _, earlier := parsed[name]; !ok && !earlier {
			unset[name] = true
		}
		return value, ok
	}, parsed)
	if err != nil {
		return nil, err
	}
	parse := func(text []byte) (map[string]string, error) {
		logger.begin()
		defer logger.end()
		return dotenv.UnmarshalWithLookup(string(text), lookup)
	}
	values, err := parse(data)
	switch {
	case err != nil && wasEncrypted:
		return nil, decryptedError(path, failingLine(data, err, parse), dotenvReason(err))
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	case wasEncrypted:
		d.decrypted.addVariables(path, values)
	default:
		d.decrypted.noteDerived(values)
	}
	d.warnUnset(path, string(data), unset, wasEncrypted)
	return values, nil
}

// maxLineWarnings limits the number of warnings about the lines of one env file.
const maxLineWarnings = 10

// warnUnset warns about the lines of an env file that refer to a variable that is not set. It names the variable only
// if braces show that a reference is meant: the text after the $ in pa$sword is part of a password.
func (d disk) warnUnset(path, text string, unset map[string]bool, wasEncrypted bool) {
	if d.warn == nil || len(unset) == 0 {
		return
	}
	if s := d.inputs; s != nil && !s.isConnected { // The stack may have the variable.
		d.warn = func(text string) { s.earlyWarnings = append(s.earlyWarnings, text) }
	}
	left := maxLineWarnings
	for i, line := range strings.Split(text, "\n") {
		_, value, _ := strings.Cut(line, "=")
		value = strings.TrimSpace(value)
		if strings.HasPrefix(strings.TrimSpace(line), "#") || strings.HasPrefix(value, "'") || variableDepth(value) > maxVariableDepth {
			continue
		}
		missing := ""
		vars := silentSubstitution(func() map[string]string { return nil })
		vars.missing = func(name string) {
			if unset[name] {
				missing = name
			}
		}
		_, _ = vars.replace(value) // The parser has accepted the line.
		if missing == "" {
			continue
		}
		at := Pos{unpacked(path), i + 1}
		if strings.Contains(value, "${"+missing+"}") && !wasEncrypted {
			d.warn(fmt.Sprintf("%s: the variable %s is not set: it is replaced by an empty string", at, missing))
		} else {
			d.warn(fmt.Sprintf("%s: the $ in the value begins the name of a variable that is not set, so that part of the value is removed: "+
				"to keep the $, put the value in single quotes", at))
		}
		if left--; left == 0 {
			return
		}
	}
}

// keptSyntax names the part of a literal value that Docker Compose would remove, or returns "".
func keptSyntax(value string) string {
	trimmed := strings.TrimSpace(value)
	switch {
	case len(trimmed) >= 2 && (trimmed[0] == '"' || trimmed[0] == '\'') && strings.Contains(trimmed[1:], trimmed[:1]):
		return "quotes"
	case strings.Contains(value, " #"):
		return "comments"
	case trimmed != value:
		return "spaces"
	}
	return ""
}

// warnKeptSyntax warns if the values of an env_file that is read literally would be different with Docker Compose.
func (p *Project) warnKeptSyntax(path string, values map[string]*string) {
	names := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if value := values[name]; value != nil {
			kind := keptSyntax(*value)
			names[kind] = append(names[kind], name)
		}
	}
	for _, kind := range []string{"quotes", "comments", "spaces"} {
		list := names[kind]
		if len(list) == 0 {
			continue
		}
		if len(list) > maxLineWarnings {
			list = append(list[:maxLineWarnings], "...")
		}
		p.note(fmt.Sprintf("%s: %s become part of the value of %s, as in docker stack deploy: to remove them as Docker Compose does, "+
			"write the env_file entry as \"- path: FILE\", or use %s", unpacked(path), kind, strings.Join(list, ", "), composeCommands))
	}
}

// composeCommands names the ways to choose ComposeSemantics, for messages.
const composeCommands = `"shoal up" or --compose`

// warnMissing warns about variables that are not set, and about a .env file that Swarm's semantics leave unread although
// it would change the stack.
func (p *Project) warnMissing(missing map[string]bool, r *reader) {
	var unread map[string]*string
	if p.semantics == SwarmSemantics {
		unread, _ = disk{none: p.disk.none}.readEnvFile(filepath.Join(r.dir, ".env")) // Most stacks have no such file.
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		text := fmt.Sprintf("the variable %s is not set: it is replaced by an empty string", name)
		if _, ok := unread[name]; ok {
			text += "; the .env file sets this variable, but .env is read only with --env-file .env, or with " + composeCommands
		}
		p.Warnings = append(p.Warnings, text)
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(unread)) {
		_, used := r.uses.index[name]
		_, set := p.env[name]
		if (used || name == profilesVariable) && !set && !missing[name] {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		p.note(fmt.Sprintf("the .env file is not read, so its value of %s is not used: add --env-file .env, or use %s",
			strings.Join(names, ", "), composeCommands))
	}
}
