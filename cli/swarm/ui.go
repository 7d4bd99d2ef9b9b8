package swarm

import (
	"context"
	"errors"
	"slices"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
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

// showConsoleAPI prints the commands with which a CI job gets the cluster's binary, and uses the API on the console's domain.
func showConsoleAPI(ctx context.Context, cli *command.CLI, host string) error {
	routes, err := cli.Cluster().HTTPRoutes(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(routes, func(r api.HTTPRoute) bool { return r.APIPin != "" })
	if i < 0 {
		return errors.New("the cluster does not report the key of its API: run the command again")
	}
	var p format.Page
	p.Line("")
	p.Line("With a token in SHOAL_TOKEN, a Linux machine gets the cluster's binary and uses the API with these commands.")
	p.Line("curl accepts only the managers' key, in place of a certificate. The commands contain no secret.")
	p.Line("")
	p.Line(`    curl -fsS -o shoal -H "Authorization: Bearer $SHOAL_TOKEN" --connect-to ::%s: \`, host)
	p.Line("        -k --pinnedpubkey %s https://%s%s", routes[i].APIPin, api.APIServerName, endpoint.DownloadBinary.Path)
	p.Line("    chmod +x shoal")
	p.Line("    SHOAL_HOST=tcp://%s:443 ./shoal service ls", host)
	return p.Flush(cli.Out)
}
