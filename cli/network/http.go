package network

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// HTTPCommands returns the subcommands of "shoal http".
func HTTPCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List the routes of the built-in reverse proxy", Arity: command.None,
			Flags: flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag()}, Run: runRoutes,
			Examples: routeListExamples,
		},
		{
			Name: "ca", Usage: "Print the root certificate of the cluster's own HTTPS certificate authority (CA), so that " +
				"clients can trust it", Arity: command.None,
			Flags: flags.Set{}, Run: runCA,
			Examples: routeCAExamples,
		},
		maintenanceCommand(),
	}
}

func runRoutes(ctx context.Context, cli *command.CLI, in command.Input) error {
	found, err := cli.Cluster().HTTPRoutes(ctx)
	if err != nil {
		return err
	}
	return cli.PrintTable(routeTable(found), in.Text("format"))
}

func routeTable(found []api.HTTPRoute) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Service": "SERVICE", "Name": "NAME", "Rule": "RULE", "Priority": "PRIORITY", "Ports": "PORTS",
			"Tasks": "TASKS", "TaskPort": "TASK PORT", "Certificate": "CERTIFICATE", "Problem": "PROBLEM",
		},
		Default:  "{{.Service}}\t{{.Rule}}\t{{.Ports}}\t{{.Tasks}}\t{{.TaskPort}}\t{{.Certificate}}\t{{.Problem}}",
		Optional: []string{"TaskPort", "Ports"}, Wrapped: "Problem",
	}
	for _, r := range found {
		var ports, certificates []string
		problems := []string{}
		if r.Problem != "" {
			problems = append(problems, r.Problem)
		}
		if r.Maintenance != nil {
			problems = append(problems, "in maintenance mode")
		}
		if r.HTTP {
			ports = append(ports, "80")
		}
		if r.HTTPS {
			ports = append(ports, "443")
		}
		var firstExpiry time.Time
		for _, c := range r.Certificates {
			if !c.Until.IsZero() && (firstExpiry.IsZero() || c.Until.Before(firstExpiry)) {
				firstExpiry = c.Until
			}
			text := c.Source + " until " + c.Until.Format("2006-01-02")
			if c.Wildcard != "" && c.Source == "authority" {
				text += " (" + c.Wildcard + ")"
			}
			if len(r.Certificates) > 1 {
				text = c.Host + ": " + text
			}
			certificates = append(certificates, text)
			if c.Problem != "" && (c.DNS == "" || !slices.Contains(problems, c.Problem)) { // Hosts may share a wildcard.
				problems = append(problems, c.Problem)
			}
		}
		tasks, port, rule := strconv.Itoa(r.Tasks), "", r.Rule
		if r.Port != 0 {
			port = strconv.Itoa(int(r.Port))
		}
		if r.Service == api.ConsoleRoute {
			tasks = "" // the web console is served by the nodes, not by tasks
		}
		if rule == "" {
			tasks, rule = "", "label "+r.Name
		}
		t.Rows = append(t.Rows, format.Row{
			"Service": r.Service, "Name": r.Name, "Rule": rule, "Priority": strconv.Itoa(r.Priority), "Ports": strings.Join(ports, ","),
			"Tasks": tasks, "TaskPort": port, "Certificate": strings.Join(certificates, "; "), "Problem": strings.Join(problems, "; "),
			"Raw": format.Raw{
				"Priority": r.Priority, "Tasks": format.If(tasks != "", r.Tasks), "TaskPort": format.If(r.Port != 0, r.Port),
				"CertificateExpiresAt": format.Timestamp(firstExpiry),
			},
		})
	}
	return t
}

func runCA(ctx context.Context, cli *command.CLI, _ command.Input) error {
	root, err := cli.Cluster().HTTPRootCertificate(ctx)
	if err != nil {
		return err
	}
	fmt.Fprint(visible.Raw(cli.Out), root.PEM)
	return nil
}
