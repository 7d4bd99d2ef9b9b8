package swarm

import (
	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// consoleLabel is the swarm label that stores the value of the --ui flag.
const consoleLabel = api.ConsoleLabel

// showConsole prints the URL of the web console, and the steps that remain before users can log in.
func showConsole(cli *command.CLI, labels map[string]string) error {
	host := labels[consoleLabel]
	if host == "" {
		return nil
	}
	issuers, err := access.ParseIssuers(labels[api.OIDCLabel])
	if err != nil {
		return err
	}
	var p format.Page
	p.Line("")
	p.Line("The console will be available at https://%s once this domain resolves to a node.", host)
	if len(issuers) == 0 {
		p.Line("Users log in with an access token. Create one with, for example, \"shoal token create --role view NAME\".")
		return p.Flush(cli.Out)
	}
	p.Line("To let users log in to the console, register this redirect URL with the OpenID Connect provider:")
	p.Line("")
	p.Line("    https://%s/login/back", host)
	return p.Flush(cli.Out)
}
