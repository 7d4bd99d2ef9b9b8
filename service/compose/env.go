package compose

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// environment returns the variables for interpolation. They come from the environment of the command and,
// with lower priority, from the --env-file files. Like docker stack deploy, it does not read .env
// automatically.
func environment(in Input, d disk) (map[string]string, error) {
	env := maps.Clone(in.Env)
	if env == nil {
		env = map[string]string{}
	}
	// Later env files override earlier ones, and the environment of the command overrides all env files.
	for _, file := range slices.Backward(in.EnvFiles) {
		path := file
		if !filepath.IsAbs(path) {
			path = filepath.Join(in.Dir, path)
		}
		d.inputs.noteVariableFile(path, true)
		values, err := d.readInterpretedEnvFile(path, firstOf(env))
		if d.inputs.mayProvide(err) {
			continue
		}
		if onlyTooLarge(err) != nil {
			return nil, fmt.Errorf("--env-file: %w", err)
		}
		if err != nil {
			return nil, err
		}
		for key, value := range values {
			if _, ok := env[key]; !ok {
				env[key] = value
			}
		}
	}
	return env, nil
}

// readText reads an env file in any encoding that the Text function supports. If the file was encrypted,
// errors must not quote its content.
func (d disk) readText(path string) (text []byte, wasEncrypted bool, err error) {
	if d.inputs == nil {
		return d.readLocalText(path)
	}
	f, err := d.inputs.readEnvText(path, d)
	if err != nil {
		return nil, false, err
	}
	return f.text, f.wasEncrypted, nil
}

// readLocalText is readText without the files that the cluster keeps.
func (d disk) readLocalText(path string) (text []byte, wasEncrypted bool, err error) {
	data, err := d.readFile(path)
	if err != nil {
		return nil, false, err
	}
	return d.decodeText(path, data)
}

// decodeText is like readText, for the content of a file.
func (d disk) decodeText(path string, data []byte) (text []byte, wasEncrypted bool, err error) {
	if data, wasEncrypted, err = d.plainVariables(path, data); err != nil {
		return nil, false, err
	}
	text, err = userfile.Text(path, data)
	if err != nil && wasEncrypted {
		return nil, true, decryptedError(path, firstInvalidLine(data), "the file is not valid UTF-8 text")
	}
	return withLineFeeds(text), wasEncrypted, err
}

// withLineFeeds converts CR line endings, which old Macs and some editors write, to LF. Text that already
// contains an LF is returned unchanged.
func withLineFeeds(text []byte) []byte {
	if bytes.Contains(text, []byte("\n")) {
		return text
	}
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
}

// readEnvFile reads an env_file the way docker stack deploy does: as literal KEY=VALUE lines. A key without a
// value maps to nil. Unlike Docker, it accepts "export" before a key.
func (d disk) readEnvFile(path string) (map[string]*string, error) {
	data, wasEncrypted, err := d.readText(path)
	if err != nil {
		return nil, err
	}
	values := map[string]*string{}
	lines := bufio.NewScanner(bytes.NewReader(data))
	lines.Buffer(nil, maxFile)
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimLeft(lines.Text(), " \t")
		if line == "" || line[0] == '#' {
			continue
		}
		key, value, hasValue := strings.Cut(line, "=")
		if words := strings.Fields(key); len(words) == 2 && words[0] == "export" && strings.HasSuffix(key, words[1]) {
			key = words[1]
		}
		switch {
		case wasEncrypted && (key == "" || strings.ContainsAny(key, " \t")):
			return nil, decryptedError(path, n, "the line must have the form NAME=VALUE, where NAME contains no spaces")
		case key == "":
			return nil, fmt.Errorf("%s:%d: no variable name on line '%s'", path, n, line)
		case strings.ContainsAny(key, " \t"):
			return nil, fmt.Errorf("%s:%d: variable '%s' contains whitespaces", path, n, key)
		case hasValue:
			values[key] = &value
			if wasEncrypted {
				d.decrypted.add(value)
			}
		default:
			values[key] = nil
		}
	}
	return values, lines.Err()
}

// serviceEnv returns the environment variables of a service. Each Compose file contributes first its env_file
// entries and then its environment field. Later values override earlier ones.
func (p *Project) serviceEnv(name string, s types.ServiceConfig) (map[string]*string, error) {
	env := map[string]*string{}
	if parts := requestedDriverCapabilities(s); parts != "" {
		env[driverVariable] = &parts
	}
	if p.semantics == ComposeSemantics {
		return env, p.addComposeEnv(name, s, env)
	}
	if len(p.layers) == 0 {
		return env, p.addEnv(name, s, env)
	}
	for _, layer := range p.layers {
		if own, ok := layer.Services[name]; ok {
			if err := p.addEnv(name, own, env); err != nil {
				return nil, err
			}
		}
	}
	return env, nil
}

// addEnv adds the environment variables that one Compose file sets for a service. A variable with a missing
// or empty value takes its value from the environment of the command, if it is set there.
func (p *Project) addEnv(name string, s types.ServiceConfig, env map[string]*string) error {
	take := func(values map[string]*string) {
		for key, value := range values {
			key = unescapeTrailingSpaces(key)
			if given, ok := p.env[key]; ok && (value == nil || *value == "") {
				value = &given
			}
			env[key] = value
		}
	}
	for i, file := range s.EnvFiles {
		values, err := p.envFile(name, file)
		if errors.Is(err, fs.ErrNotExist) && !bool(file.Required) {
			where := fmt.Sprintf("services.%s.env_file[%d]", name, i)
			p.Warnings = append(p.Warnings, p.checker.errorAt(where, "skipped the optional env file %s: it does not exist", unpacked(file.Path)).Error())
			continue
		}
		if err != nil {
			return p.checker.errorAt(fmt.Sprintf("services.%s.env_file[%d]", name, i), "%v", err)
		}
		for key, value := range p.mountEnvFile(name, s, file) {
			values[key] = &value
		}
		// Drop a variable that has no value, unless the environment of the command provides a value.
		maps.DeleteFunc(values, func(key string, value *string) bool {
			_, set := p.env[key]
			return value == nil && !set
		})
		take(values)
	}
	take(s.Environment)
	return nil
}

// envFile reads the file of an env_file entry. An entry in the long syntax, which docker stack deploy does
// not support, is read by the rules of Docker Compose, unless its format is "raw".
func (p *Project) envFile(service string, file types.EnvFile) (map[string]*string, error) {
	switch file.Format {
	case "raw":
		return p.disk.readEnvFile(file.Path)
	case "":
	default:
		return nil, fmt.Errorf("unknown env_file format %q: use raw, or omit the format", file.Format)
	}
	if !p.checker.longEnvFile(service, file.Path) {
		values, err := p.disk.readEnvFile(file.Path)
		p.warnKeptSyntax(file.Path, values)
		return values, err
	}
	values, err := p.disk.readInterpretedEnvFile(file.Path, firstOf(p.env))
	if err != nil {
		return nil, err
	}
	pointers := map[string]*string{}
	for key, value := range values {
		pointers[key] = &value
	}
	return pointers, nil
}

// longEnvFile reports whether a service, or a service that it extends, lists the env file in the long syntax.
// Only compose-go knows which directory a path is relative to, so this function compares only the end of the
// path.
func (c *checker) longEnvFile(service, path string) bool {
	todo, done := []string{service}, map[string]bool{}
	for len(todo) > 0 {
		name := todo[0]
		if todo = todo[1:]; done[name] {
			continue
		}
		done[name] = true
		todo = append(todo, c.bases[name]...)
		for _, written := range c.longEnvFiles[name] {
			end := filepath.Clean(written)
			for strings.HasPrefix(end, "../") {
				end = end[len("../"):]
			}
			if path == end || strings.HasSuffix(path, "/"+strings.TrimPrefix(end, "/")) {
				return true
			}
		}
	}
	return false
}

// expandVariables parses an env file as compose-go does, and adds its variables to values. It returns an
// error if the variable references in the file expand to more than maxFile bytes in total. The limit is
// needed because each line can double the value of the previous line. Syntax errors are ignored here, and are
// reported by the code that later reads the file's values.
func expandVariables(path string, data []byte, lookup lookupFunc, values map[string]string) error {
	logger.begin()
	defer logger.end()
	used := 0
	_ = dotenv.ParseWithFormat(bytes.NewReader(data), path, values, func(name string) (string, bool) {
		value, ok := lookup(name)
		if !ok {
			value, ok = values[name]
		}
		used += len(value)
		if used > maxFile {
			return "", ok
		}
		return value, ok
	}, "")
	if used > maxFile {
		return fmt.Errorf("%s: more than %d MiB after variables are expanded: use fewer references to variables with long values", unpacked(path), maxFile>>20)
	}
	return nil
}
