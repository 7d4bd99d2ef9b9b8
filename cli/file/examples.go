package file

import "github.com/shoal-cluster/shoal/cli/command"

// examples maps the subcommands of "shoal secret" and "shoal config" to their examples.
var examples = map[string][]command.Example{
	"secret create": {
		{Purpose: "Create a secret from a file", Command: "shoal secret create tls_key key.pem"},
		{Purpose: "Create a random password", Command: "openssl rand -hex 24 | shoal secret create db_password -"},
	},
	"secret inspect": {{Purpose: "Show when a secret was last changed", Command: "shoal secret inspect --pretty tls_key"}},
	"secret ls":      {{Purpose: "List the secrets whose name starts with db", Command: "shoal secret ls --filter name=db"}},
	"secret rm":      {{Purpose: "Remove a secret that no service uses", Command: "shoal secret rm tls_key"}},
	"secret update":  {{Purpose: "Rotate a secret in all services that use it", Command: "shoal secret update tls_key new-key.pem"}},
	"config create":  {{Purpose: "Create a config from a file", Command: "shoal config create site nginx.conf"}},
	"config inspect": {{Purpose: "Show a config with its content", Command: "shoal config inspect --pretty site"}},
	"config ls":      {{Purpose: "List the configs whose name starts with shop", Command: "shoal config ls --filter name=shop"}},
	"config rm":      {{Purpose: "Remove a config that no service uses", Command: "shoal config rm site"}},
	"config update":  {{Purpose: "Roll out a changed file to all services that use it", Command: "shoal config update site nginx.conf"}},
}
