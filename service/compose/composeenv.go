package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"

	"github.com/compose-spec/compose-go/v2/types"
)

// addComposeEnv adds the environment variables of a service by the rules of Docker Compose. They differ from Swarm's:
//   - The environment field overrides env files, whichever Compose file names them.
//   - An empty value stays empty. Only a name without = takes its value from the project's variables.
//   - Env files are interpreted, and can refer to the environment field and to earlier env files.
func (p *Project) addComposeEnv(name string, s types.ServiceConfig, env map[string]*string) error {
	own, ownValues := map[string]*string{}, map[string]string{}
	for key, value := range s.Environment {
		key = unescapeTrailingSpaces(key)
		if given, ok := p.env[key]; ok && value == nil {
			value = &given
		}
		own[key] = value
		if value != nil {
			ownValues[key] = *value
		}
	}
	fromFiles := map[string]string{}
	for i, file := range s.EnvFiles {
		values, err := p.composeEnvFile(file, firstOf(p.env, ownValues, fromFiles))
		if errors.Is(err, fs.ErrNotExist) && !bool(file.Required) {
			continue
		}
		if err != nil {
			return p.checker.errorAt(fmt.Sprintf("services.%s.env_file[%d]", name, i), "%v", err)
		}
		maps.Copy(fromFiles, values)
		maps.Copy(fromFiles, p.mountEnvFile(name, s, file))
	}
	for key, value := range fromFiles {
		env[key] = &value
	}
	maps.Copy(env, own)
	return nil
}

// composeEnvFile returns the variables of one env_file entry.
func (p *Project) composeEnvFile(file types.EnvFile, lookup lookupFunc) (map[string]string, error) {
	// The size budget does not follow references from one env file to another, so they are limited here.
	counted := func(name string) (string, bool) {
		value, ok := lookup(name)
		p.lookedUp += len(value)
		return value, ok
	}
	if p.lookedUp > maxLooked {
		return nil, fmt.Errorf("the variables used in env files expand to more than %d MiB in total", maxLooked>>20)
	}
	if file.Format == "" {
		return p.disk.readInterpretedEnvFile(file.Path, counted)
	}
	literal, err := p.envFile("", file)
	values := map[string]string{}
	for key, value := range literal {
		if value != nil {
			values[key] = *value
		} else if given, ok := counted(key); ok {
			values[key] = given
		}
	}
	return values, err
}
