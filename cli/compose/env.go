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
)

// environment returns the variables for interpolation: the environment of the command, then the files of --env-file.
// Like docker stack deploy, it does not read .env on its own.
func environment(in Input, d disk) (map[string]string, error) {
	env := maps.Clone(in.Env)
	if env == nil {
		env = map[string]string{}
	}
	// Later files override earlier ones, and the environment overrides all.
	for _, file := range slices.Backward(in.EnvFiles) {
		path := file
		if !filepath.IsAbs(path) {
			path = filepath.Join(in.Dir, path)
		}
		values, err := d.interpreted(path, env)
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

// readText reads a file of variables in any encoding that Text supports. If the file was encrypted, no error may quote it.
func (d disk) readText(path string) (text []byte, wasEncrypted bool, err error) {
	data, err := d.read(path)
	if err != nil {
		return nil, false, err
	}
	if data, wasEncrypted, err = d.plainVariables(path, data); err != nil {
		return nil, false, err
	}
	text, err = Text(path, data)
	if err != nil && wasEncrypted {
		return nil, true, decryptedError(path, firstInvalidLine(data), "it is not text in UTF-8")
	}
	return withLineFeeds(text), wasEncrypted, err
}

// withLineFeeds converts a text whose lines end as old Macs and some editors end them.
func withLineFeeds(text []byte) []byte {
	if bytes.Contains(text, []byte("\n")) {
		return text
	}
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
}

// interpreted reads a file of variables like Compose, which interprets quotes, escapes and variables.
func (d disk) interpreted(path string, env map[string]string) (map[string]string, error) {
	data, wasEncrypted, err := d.readText(path)
	if err != nil {
		return nil, err
	}
	if err := expandVariables(path, data, env, map[string]string{}); err != nil {
		return nil, err
	}
	parse := func(text []byte) (map[string]string, error) {
		return dotenv.UnmarshalWithLookup(string(text), func(name string) (string, bool) {
			value, ok := env[name]
			return value, ok
		})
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
	return values, nil
}

// readEnvFile reads a file of env_file like docker stack deploy: as KEY=VALUE lines, without interpretation. A key
// without a value is nil.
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
		switch {
		case wasEncrypted && (key == "" || strings.ContainsAny(key, " \t")):
			return nil, decryptedError(path, n, "the line is not NAME=VALUE, with a name that has no spaces")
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

// serviceEnv returns a service's environment. Each Compose file contributes its env_file entries, then its own
// variables; later values win.
func (p *Project) serviceEnv(name string, s types.ServiceConfig) (map[string]*string, error) {
	env := map[string]*string{}
	if parts := driverParts(s); parts != "" {
		env[driverVariable] = &parts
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

// addEnv adds the variables of one Compose file. Missing and empty values come from the environment of the command if
// it has them.
func (p *Project) addEnv(name string, s types.ServiceConfig, env map[string]*string) error {
	take := func(values map[string]*string) {
		for key, value := range values {
			key = releaseBlanks(key)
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
			p.Warnings = append(p.Warnings, p.checker.errorAt(where, "%s is not there, and need not be: it is left out", unpacked(file.Path)).Error())
			continue
		}
		if err != nil {
			return p.checker.errorAt(fmt.Sprintf("services.%s.env_file[%d]", name, i), "%v", err)
		}
		maps.DeleteFunc(values, func(key string, value *string) bool { // a name without a value needs one from the environment
			_, set := p.env[key]
			return value == nil && !set
		})
		take(values)
	}
	take(s.Environment)
	return nil
}

// envFile reads a file of env_file. The long form, which docker stack deploy does not support, is read like Compose
// does, unless its format is "raw".
func (p *Project) envFile(service string, file types.EnvFile) (map[string]*string, error) {
	switch file.Format {
	case "raw":
		return p.disk.readEnvFile(file.Path)
	case "":
	default:
		return nil, fmt.Errorf("format %q is not known: it is raw, or left out", file.Format)
	}
	if !p.checker.longEnvFile(service, file.Path) {
		return p.disk.readEnvFile(file.Path)
	}
	values, err := p.disk.interpreted(file.Path, p.env)
	if err != nil {
		return nil, err
	}
	pointers := map[string]*string{}
	for key, value := range values {
		pointers[key] = &value
	}
	return pointers, nil
}

// longEnvFile reports whether a service, or one that it extends, names the file in the long form. Only the library
// knows the directory that a path is relative to, so this compares the end of the path.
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
