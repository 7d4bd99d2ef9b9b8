package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

// stackStatus is the object behind "stack status --format".
type stackStatus struct {
	// GitStatus is nil unless the stack is deployed from git.
	*api.GitStatus
	Stack, Health string
	Protected     bool
	// Release is the latest release. It is nil for a stack that has no recorded release.
	Release  *api.Release `json:",omitempty"`
	Services []healthRow
	// Preview is set if the stack is a preview environment.
	Preview *api.StackPreview `json:",omitempty"`

	nodes []api.NodeOverview
}

func runStatus(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	s, err := readStatus(ctx, cli, in.Args[0])
	if in.Changed("format") {
		return cli.Inspect(in, func(string) (format.Object, error) { return format.Object{Value: s}, err }, nil)
	}
	if err != nil {
		return err
	}
	if err := s.print(cli); err != nil {
		return err
	}
	warnOfNodes(cli, s.nodes)
	return nil
}

func readStatus(ctx context.Context, cli *command.CLI, stack string) (stackStatus, error) {
	s := stackStatus{Stack: stack}
	if g, err := cli.Cluster().GitStack(ctx, stack); err == nil {
		s.GitStatus = &g
	} else if !errdefs.IsNotFound(err) {
		return s, err
	}
	overview, err := cli.Cluster().Overview(ctx, endpoint.ServiceFilter{})
	if err != nil {
		return s, err
	}
	s.nodes = overview.Nodes
	services := slices.DeleteFunc(overview.Services, func(o api.ServiceOverview) bool { return o.Stack != stack })
	if len(services) == 0 && s.GitStatus == nil {
		return s, suggest.UnknownStack(stack, fmt.Errorf("nothing found in stack: %s", stack))
	}
	s.Services, s.Health = healthRows(services, nil), health.SummarizeStack(services)
	if s.GitStatus != nil && s.Health != string(api.ServiceUnhealthy) {
		if git := gitSummary(*s.GitStatus); git.NeedsAttention || len(services) == 0 {
			s.Health = git.Health
		}
	}
	protected, _ := cli.Cluster().ProtectedStacks(ctx) // A leader of the last release does not know this request.
	s.Protected = slices.Contains(protected, stack)
	releases, err := cli.Cluster().Releases(ctx, stack)
	if err != nil && !errdefs.IsNotFound(err) {
		return s, err
	}
	if len(releases) > 0 {
		s.Release = &releases[0]
	}
	s.Preview, err = findPreview(ctx, cli, stack)
	return s, err
}

func (s stackStatus) print(cli *command.CLI) error {
	var p format.Page
	line := func(label, value string) {
		if value != "" {
			p.Line("%-12s %s", label+":", value)
		}
	}
	if s.GitStatus != nil {
		gitLines(*s.GitStatus, line)
	}
	line("Health", s.Health)
	if s.Protected {
		line("Protected", "yes")
	}
	if r := s.Release; r != nil {
		line("Release", strings.TrimSuffix(fmt.Sprintf("%d, %s, %s, by %s", r.Number, r.Result, format.Ago(r.Time), r.Who), ", by "))
		if s.GitStatus == nil && !r.Worked() && r.Problem != "" { // For a stack from git, the output of the deployment has the problem.
			command.AddParagraph(&p, cli.TableWidth, "Problem:     ", r.Problem)
		}
	}
	for _, service := range s.Services {
		if service.Endpoints != "" {
			line("Endpoints", service.Name+": "+service.Endpoints)
		}
	}
	previewAccessLines(s.Preview, s.Services, line)
	if len(s.Services) > 0 {
		p.Line("")
		table := healthTable(s.Services)
		table.Default, table.Width = healthColumns, cli.TableWidth
		if err := table.Write(&p, ""); err != nil {
			return err
		}
	}
	if s.GitStatus != nil && s.Last != nil {
		p.Line("")
		for text := range strings.Lines(s.Last.Output) {
			p.Line("%s", strings.TrimRight(text, "\r\n"))
		}
	}
	return p.Flush(cli.Out)
}
