package compose

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// commandDriver is the driver of a secret whose data is the output of a command on the deploying machine. The cluster
// never sees the driver. Programs that do not know it fail, instead of storing something else.
const commandDriver = "exec"

// CommandRunner runs a program with its arguments in a directory, and returns its standard output.
type CommandRunner func(dir string, words []string) (secret.Bytes, error)

// secretCommands runs the commands of a project's secrets. Each runs once, however often the project is converted.
type secretCommands struct {
	run     CommandRunner
	dir     string
	foreign bool // the Compose files are not only the user's own
	outputs map[string]secret.Bytes
	failure error
}

func newSecretCommands(in Input) *secretCommands {
	return &secretCommands{
		run:     in.RunSecretCommand,
		dir:     in.Discovery.Dir,
		foreign: in.Remote || in.Alone || len(in.Artifacts) > 0,
		outputs: map[string]secret.Bytes{},
	}
}

// commandData returns the data of a secret with commandDriver.
func (c converter) commandData(path string, o types.FileObjectConfig) ([]byte, error) {
	if o.File != "" || o.Environment != "" {
		return nil, c.checker.errorAt(path+".driver", "a secret with the driver %s cannot also have file or environment", o.Driver)
	}
	for _, option := range slices.Sorted(maps.Keys(o.DriverOpts)) {
		if option != "command" {
			return nil, c.checker.errorAt(path+".driver_opts", "unknown option %q: the only option is command", option)
		}
	}
	if c.refused {
		return nil, nil // The stack will not be deployed.
	}
	output, err := c.commands.output(o.DriverOpts["command"])
	if err != nil {
		return nil, c.checker.errorAt(path+".driver_opts.command", "%v", err)
	}
	c.disk.decrypted.addFile(output)
	return output.Reveal(), nil
}

func (s *secretCommands) output(command string) (output secret.Bytes, err error) {
	if output, ok := s.outputs[command]; ok {
		return output, nil
	}
	words, err := api.Words(command)
	switch {
	case command == "":
		return output, errors.New("the command is missing")
	case s.foreign:
		return output, errors.New("commands never run for a stack from git, a registry or the console: " +
			"create the secret first, and declare it with external: true")
	case err != nil:
		return output, fmt.Errorf("%q: %w; for a pipeline, write sh -c '...'", command, err)
	case s.run == nil:
		return output, fmt.Errorf("this would run %q on this machine: if you trust the file, add --allow-secret-commands", command)
	case s.failure != nil: // A locked vault would ask for its password once for each secret.
		return output, fmt.Errorf("not run, because %w", s.failure)
	}
	output, err = s.run(s.dir, words)
	if err == nil && len(bytes.TrimSpace(output.Reveal())) == 0 {
		err = errors.New("it printed nothing")
	}
	if err != nil {
		s.failure = fmt.Errorf("the command %s failed: %w", words[0], err)
		return secret.Bytes{}, s.failure
	}
	s.outputs[command] = output
	return output, nil
}
