package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/pkg/stringid"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// This file has the lists whose JSON is one array.

func tableOrJSONFlag() *flags.Flag {
	return flags.Var("format", "", "string", `Format the output ("table", "json")`, flags.OneOf([]string{"table", "json", "pretty"}))
}

func listCommand() command.Spec {
	parseFilter := func(text string) (*regexp.Regexp, error) {
		pattern, isName := strings.CutPrefix(text, "name=")
		if !isName {
			return nil, errors.New("must be name=PATTERN")
		}
		return regexp.Compile(pattern)
	}
	return command.Spec{
		Name: "ls", Usage: "List the projects and stacks that have running containers", Arity: command.None, Run: runList,
		Flags: flags.Set{
			flags.Bool("all", "a", "Also show stopped projects"),
			flags.Many("filter", "", "list", "Show only the projects whose name matches: name=PATTERN", parseFilter),
			tableOrJSONFlag(),
			flags.Bool("quiet", "q", "Only display project names"),
		},
		Examples: []command.Example{example("List all projects", "ls -a")},
	}
}

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	services, err := cli.Cluster().ServicesWithReasons(ctx, filters.NewArgs(filters.Arg("label", api.StackLabel)))
	if err != nil {
		return err
	}
	stacks := map[string]bool{}
	for _, s := range services {
		stacks[s.Spec.Labels[api.StackLabel]] = true
	}
	table := format.Table{
		Headers: map[string]string{"Name": "NAME", "Status": "STATUS", "ConfigFiles": "CONFIG FILES"},
		Default: "{{.Name}}\t{{.Status}}\t{{.ConfigFiles}}",
		Rows:    []format.Row{},
	}
	patterns := flags.Get[[]*regexp.Regexp](in.Set, "filter")
	for _, name := range slices.Sorted(maps.Keys(stacks)) {
		if len(patterns) > 0 && !slices.ContainsFunc(patterns, func(r *regexp.Regexp) bool { return r.MatchString(name) }) {
			continue
		}
		p := &project{Project: stack.Project{Stack: name}, cli: cli}
		if err := p.refresh(ctx); err != nil {
			return err
		}
		if status := p.status(in.Bool("all")); status != "" {
			origin, _ := cli.Cluster().StackOrigin(ctx, name) // Not every stack comes from a folder.
			table.Rows = append(table.Rows, format.Row{"Name": name, "Status": status, "ConfigFiles": origin.Dir})
		}
	}
	return printArray(cli, in, table, "{{.Name}}")
}

// status counts the containers by state, as in "exited(1), running(2)". It is empty if there is nothing to list.
func (p *project) status(includesStopped bool) string {
	counts := map[string]int{}
	for _, s := range p.services {
		for _, c := range s.containers {
			if includesStopped || c.state == stateRunning || c.state == stateRestarting {
				counts[c.state]++
			}
		}
		if includesStopped && len(s.containers) == 0 {
			counts[stateCreated]++
		}
	}
	var parts []string
	for _, state := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s(%d)", state, counts[state]))
	}
	return strings.Join(parts, ", ")
}

func printArray(cli *command.CLI, in command.Input, table format.Table, quiet string) error {
	switch {
	case in.Bool("quiet"):
		return cli.PrintTable(table, quiet)
	case in.Text("format") == "json":
		return printJSON(cli, table.Rows)
	}
	return cli.PrintTable(table, "")
}

func imagesCommand() command.Spec {
	return command.Spec{
		Name: "images", Args: "[SERVICE...]", Usage: "List the images of the containers", Arity: command.AnyNumber, Run: runImages,
		Flags:    flags.Set{tableOrJSONFlag(), flags.Bool("quiet", "q", "Only display image IDs")},
		Examples: []command.Example{example("Show the tags and digests that run", "images")},
	}
}

func runImages(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, err := openProject(ctx, cli, in)
	if err != nil {
		return err
	}
	services, err := p.named(in.Args)
	if err != nil {
		return err
	}
	table := format.Table{
		Headers: map[string]string{"ContainerName": "CONTAINER", "Repository": "REPOSITORY", "Tag": "TAG", "Platform": "PLATFORM", "ID": "IMAGE ID"},
		Default: "{{.ContainerName}}\t{{.Repository}}\t{{.Tag}}\t{{.Platform}}\t{{.ID}}",
		Rows:    []format.Row{},
	}
	var ids []string
	platforms := map[string]string{}
	for _, s := range services {
		for _, c := range s.containers {
			if _, isKnown := platforms[c.NodeID]; !isKnown {
				platforms[c.NodeID] = platformOf(ctx, cli, c.NodeID)
			}
			name, _, _ := strings.Cut(c.spec().Image, "@")
			repository, tag := api.SplitImage(name)
			id := imageID(s, c, platforms[c.NodeID])
			if _, hex, _ := strings.Cut(id, ":"); hex != "" && !slices.Contains(ids, hex) {
				ids = append(ids, hex)
			}
			if in.Text("format") != "json" {
				id = cmp.Or(stringid.TruncateID(id), "N/A")
			}
			table.Rows = append(table.Rows, format.Row{
				"ContainerName": c.name, "Repository": repository, "Tag": cmp.Or(tag, "latest"), "Platform": platforms[c.NodeID], "ID": id,
			})
		}
	}
	if in.Bool("quiet") {
		return printLines(cli, ids)
	}
	return printArray(cli, in, table, "")
}

// platformOf returns the platform of a node, or "" if the user may not read it.
func platformOf(ctx context.Context, cli *command.CLI, nodeID string) string {
	node, _, err := cli.Client.NodeInspectWithRaw(ctx, nodeID)
	if err != nil {
		return ""
	}
	platform := node.Description.Platform
	return platform.OS + "/" + cmp.Or(map[string]string{"x86_64": "amd64", "aarch64": "arm64"}[platform.Architecture], platform.Architecture)
}

// imageID returns the ID of an image that the cluster has built, or else the digest to which the image is pinned.
func imageID(s *deployed, c container, platform string) string {
	image := c.spec().Image
	for _, receipt := range api.BuildRecordOf(s.Spec.Labels).Receipts {
		if api.IsBuilt(image) && image == s.Spec.Labels[api.StackImageLabel] && receipt.Platform == platform {
			return receipt.ID
		}
	}
	return digestOf(image)
}
