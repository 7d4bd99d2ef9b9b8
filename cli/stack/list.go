package stack

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/format"
	"shoal/internal/api"
)

func runList(ctx context.Context, cli *command.CLI, conn command.API, in command.Input) error {
	services, err := conn.ServiceList(ctx, swarm.ServiceListOptions{Filters: filters.NewArgs(filters.Arg("label", compose.LabelNamespace))})
	if err != nil {
		return err
	}
	var fromGit []api.GitStatus
	if err := cli.Ask(ctx, http.MethodGet, gitStacks, nil, &fromGit); err != nil && !errdefs.IsNotFound(err) { // an older leader lacks this route
		return err
	}
	return table(services, fromGit, previewsByStack(ctx, cli)).Write(cli.Out, in.Text("format"))
}

// table lists stacks with their number of services. It has Docker's columns alone unless a stack has more to say.
func table(services []swarm.Service, fromGit []api.GitStatus, previews map[string]api.StackPreview) format.Table {
	t := format.Table{
		Headers: map[string]string{"Name": "NAME", "Services": "SERVICES", "Commit": "COMMIT", "Deployed": "DEPLOYED", "Status": "STATUS"},
		Default: "{{.Name}}\t{{.Services}}",
	}
	count, rows := map[string]int{}, map[string]format.Row{}
	row := func(name string) format.Row {
		if rows[name] == nil {
			rows[name] = format.Row{"Name": name, "Services": "0", "Commit": "", "Deployed": "", "Status": ""}
			t.Rows = append(t.Rows, rows[name])
		}
		return rows[name]
	}
	for _, service := range services {
		name := service.Spec.Labels[compose.LabelNamespace]
		count[name]++
		row(name)["Services"] = strconv.Itoa(count[name])
	}
	for _, g := range fromGit {
		r := row(g.Stack)
		commit, deployed, status := gitColumns(g)
		r["Commit"], r["Deployed"], r["Status"] = commit, format.Ago(deployed), status
	}
	for name, p := range previews {
		row(name)["Status"] = previewState(p, time.Now())
	}
	if len(fromGit) > 0 {
		t.Default += "\t{{.Commit}}\t{{.Deployed}}"
	}
	if len(fromGit)+len(previews) > 0 {
		t.Default += "\t{{.Status}}"
	}
	slices.SortFunc(t.Rows, func(a, b format.Row) int { return format.Naturally(a["Name"].(string), b["Name"].(string)) })
	return t
}
