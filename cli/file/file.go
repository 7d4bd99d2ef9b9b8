// Package file has the commands for secrets and configs.
package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Secrets and configs use the same API requests. The functions below decode configs as swarm.Secret, which
// has all the fields of a config. The kind parameter is "secret" or "config".

// path returns the API path prefix for secrets or configs.
func path(kind string) string { return "/" + kind + "s/" }

func create(ctx context.Context, cli *command.CLI, kind string, in command.Input, data []byte) error {
	spec := swarm.SecretSpec{
		Annotations: swarm.Annotations{Name: in.Args[0], Labels: labels(in)}, Data: data, Templating: templating(in),
	}
	if driver := in.Text("driver"); driver != "" {
		spec.Driver = &swarm.Driver{Name: driver}
	}
	made, err := client.PostDocker[swarm.SecretCreateResponse](ctx, cli.Cluster(), path(kind)+"create", spec)
	if err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, made.ID)
	return nil
}

// labels returns the --label flags as a map, as the API expects.
func labels(in command.Input) map[string]string {
	m := map[string]string{}
	for _, label := range in.List("label") {
		key, value, _ := strings.Cut(label, "=")
		m[key] = value
	}
	return m
}

func templating(in command.Input) *swarm.Driver {
	if name := in.Text("template-driver"); name != "" {
		return &swarm.Driver{Name: name}
	}
	return nil
}

// SecretCommands returns the subcommands of "shoal secret".
func SecretCommands() []command.Spec {
	return commands("secret", command.Spec{
		Name: "create", Args: "SECRET [file|-]", Usage: "Create a secret from a file or STDIN as content",
		// The flag --driver is hidden because the cluster refuses secret drivers.
		Flags: append(updateFlags("secret"), flags.Text("driver", "d", "Secret driver").Hide()), Arity: command.Arity{Min: 1, Max: 2},
		Run:      runCreateSecret,
		Examples: examples["secret create"],
	})
}

func runCreateSecret(ctx context.Context, cli *command.CLI, in command.Input) error {
	driver := in.Text("driver") != ""
	switch {
	case driver && len(in.Args) == 2:
		return errors.New("when using secret driver secret data must be empty")
	case driver:
		return create(ctx, cli, "secret", in, nil) // the daemon rejects the request, as it does not support secret drivers
	case len(in.Args) == 1:
		return errors.New("secret file is required")
	}
	return runCreate(ctx, cli, "secret", in, in.Args[1])
}

// ConfigCommands returns the subcommands of "shoal config".
func ConfigCommands() []command.Spec {
	return commands("config", command.Spec{
		Name: "create", Args: "CONFIG file|-", Usage: "Create a config from a file or STDIN",
		Flags: updateFlags("config"), Arity: command.Arity{Min: 2, Max: 2},
		Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
			return runCreate(ctx, cli, "config", in, in.Args[1])
		},
		Examples: examples["config create"],
	})
}

func commands(kind string, create command.Spec) []command.Spec {
	upper := strings.ToUpper(kind)
	return []command.Spec{
		create,
		{
			Name: "inspect", Args: upper + " [" + upper + "...]", Usage: "Display detailed information on one or more " + kind + "s",
			Flags: command.InspectFlags(), Arity: command.AtLeastOne, Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
				return runInspect(ctx, cli, kind, in)
			},
			Examples: examples[kind+" inspect"],
		},
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List " + kind + "s",
			Flags: command.ListFlags(), Arity: command.None, Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
				return runList(ctx, cli, kind, in)
			},
			Examples: examples[kind+" ls"],
		},
		{
			Name: "rm", Aliases: []string{"remove"}, Args: upper + " [" + upper + "...]", Usage: "Remove one or more " + kind + "s",
			Arity: command.AtLeastOne, Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
				return runRemove(ctx, cli, kind, in)
			},
			Examples: examples[kind+" rm"],
		},
		{
			Name: "update", Args: upper + " file|-", Usage: "Create a new version of a " + kind + " and update " +
				"the services that use it",
			Flags: append(updateFlags(kind), flags.Bool("detach", "d", "Exit immediately instead of waiting for the services to converge")),
			Arity: command.Arity{Min: 2, Max: 2},
			Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
				return runUpdate(ctx, cli, kind, in)
			},
			Examples: examples[kind+" update"],
		},
	}
}

// runCreate creates a secret or config with the data from a file, or from stdin if the file name is "-".
func runCreate(ctx context.Context, cli *command.CLI, kind string, in command.Input, from string) error {
	data, err := cli.ReadFrom(from)
	if err != nil {
		return err
	}
	return create(ctx, cli, kind, in, data)
}

// runUpdate replaces the data of a secret or config. It does not use Docker's update endpoint, which can only
// change labels.
func runUpdate(ctx context.Context, cli *command.CLI, kind string, in command.Input) error {
	data, err := cli.ReadFrom(in.Args[1])
	if err != nil {
		return err
	}
	spec := swarm.ConfigSpec{Data: data, Templating: templating(in)}
	if in.Changed("label") {
		spec.Labels = labels(in)
	}
	if in.Changed("template-driver") && spec.Templating == nil {
		spec.Templating = &swarm.Driver{} // an empty value removes the template driver
	}
	replace := cli.Cluster().ReplaceSecret
	if kind == "config" {
		replace = cli.Cluster().ReplaceConfig
	}
	made, err := replace(ctx, in.Args[0], endpoint.ReplaceParams{}, spec)
	if err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, made.ID)
	if len(made.Services) == 0 {
		fmt.Fprintf(cli.Err, "%s is at version %d; no service has to change\n", in.Args[0], made.Version)
	} else {
		fmt.Fprintf(cli.Err, "%s is at version %d; updating %s\n", in.Args[0], made.Version, strings.Join(made.Services, ", "))
	}
	if in.Bool("detach") {
		return nil
	}
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	if err = m.WaitForFile(ctx, made.ID, made.Services); err != nil {
		err = fmt.Errorf("%s %s is at version %d, but not all services run with that version\n%w", kind, in.Args[0], made.Version, err)
	}
	return command.WaitResult(ctx, err)
}

func runList(ctx context.Context, cli *command.CLI, kind string, in command.Input) error {
	which, err := filters.ToJSON(in.Filters())
	if err != nil {
		return err
	}
	query := url.Values{"versions": {"1"}, "filters": {which}} // also list old versions
	files, err := client.GetDocker[[]swarm.Secret](ctx, cli.Cluster(), "/"+kind+"s?"+query.Encode())
	if err != nil {
		return err
	}
	slices.SortStableFunc(files, func(a, b swarm.Secret) int { return format.Naturally(a.Spec.Name, b.Spec.Name) })
	return cli.PrintTable(table(kind, files), command.ListFormat(in, "{{.ID}}"))
}

func table(kind string, files []swarm.Secret) format.Table {
	t := format.Table{
		Headers:  map[string]string{"ID": "ID", "Name": "NAME", "CreatedAt": "CREATED", "UpdatedAt": "UPDATED", "Labels": "LABELS"},
		Default:  "{{.ID}}\t{{.Name}}\t{{.CreatedAt}}\t{{.UpdatedAt}}",
		Optional: []string{"ID", "CreatedAt"},
	}
	if kind == "secret" {
		t.Headers["Driver"] = "DRIVER"
		t.Default = "{{.ID}}\t{{.Name}}\t{{.Driver}}\t{{.CreatedAt}}\t{{.UpdatedAt}}"
	}
	ago := func(t time.Time) string { return units.HumanDuration(time.Since(t)) + " ago" }
	for _, f := range files {
		row := format.Row{
			"ID": f.ID, "Name": f.Spec.Name, "CreatedAt": ago(f.CreatedAt), "UpdatedAt": ago(f.UpdatedAt),
			"Labels": format.Labels(f.Spec.Labels),
			"Raw":    format.Raw{"CreatedAt": format.Timestamp(f.CreatedAt), "UpdatedAt": format.Timestamp(f.UpdatedAt)},
		}
		if kind == "secret" {
			row["Driver"] = driver(f)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func runInspect(ctx context.Context, cli *command.CLI, kind string, in command.Input) error {
	lookup := command.DockerFinder[swarm.Secret](ctx, cli, path(kind))
	if kind == "config" && !in.Bool("pretty") {
		lookup = command.DockerFinder[swarm.Config](ctx, cli, path(kind)) // --format templates expect a swarm.Config
	}
	return cli.Inspect(in, lookup, func(object any) error { return writePretty(cli.Out, kind, object.(swarm.Secret)) })
}

// writePretty prints the output of inspect --pretty, with Docker's spacing.
func writePretty(w io.Writer, kind string, f swarm.Secret) error {
	gap, at := "              ", "        "
	if kind == "config" {
		gap, at = "\t\t\t", "            \t"
	}
	var p format.Page
	p.Line("ID:"+gap+"%s", f.ID)
	p.Line("Name:"+gap+"%s", f.Spec.Name)
	p.Labels(" - ", f.Spec.Labels)
	if kind == "secret" {
		p.Line("Driver:            %s", driver(f))
	}
	p.Line("Created at:"+at+"%s", strings.ToLower(f.CreatedAt.String()))
	p.Line("Updated at:"+at+"%s", strings.ToLower(f.UpdatedAt.String()))
	if kind == "config" {
		p.Line("Data:")
	}
	if err := p.Flush(w); err != nil || kind != "config" {
		return err
	}
	_, err := fmt.Fprintf(visible.Raw(w), "%s\n", f.Spec.Data)
	return err
}

func driver(f swarm.Secret) string {
	if f.Spec.Driver == nil {
		return ""
	}
	return f.Spec.Driver.Name
}

func runRemove(ctx context.Context, cli *command.CLI, kind string, in command.Input) error {
	return cli.Each(in.Args, func(name string) error {
		response, err := cli.Cluster().Do(ctx, http.MethodDelete, path(kind)+url.PathEscape(name), nil, nil)
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
}

func updateFlags(kind string) flags.Set {
	return flags.Set{
		flags.Many("label", "l", "list", format.Title(kind)+" labels", spec.ParseLabel),
		flags.Text("template-driver", "", "Template driver"),
	}
}
