package swarmimport

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// importer migrates a node from a Docker Swarm cluster to a shoal cluster.
type importer struct {
	*command.CLI
	checks Checks
}

// Command returns the "shoal import" command.
func Command(checks Checks) command.Spec {
	return command.Spec{
		Name: "import", Usage: "Migrate from Docker Swarm: show the migration plan, or move this node to shoal", Arity: command.None,
		Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
			return (&importer{cli, checks}).run(ctx, in)
		},
		Flags: flags.Set{
			flags.Text("from", "", `Socket of a Docker Engine that is a manager of the swarm, such as "unix:///var/run/docker.sock"`),
			flags.Bool("apply", "", "Move this node to the new shoal cluster; the first node to move creates that cluster"),
			flags.Bool("back", "", "Return this node to the old Docker Swarm cluster"),
			flags.Bool("finish", "", "With --apply: run all replicas of all services in the new cluster, whether or not the other nodes move"),
			flags.Text("format", "", format.InspectUsage),
			flags.Text("join", "", "With --apply: address of a manager of the new cluster (format: \"<ip>[:port]\")"),
			flags.Text("join-token", "", "With --apply: manager join token of the new cluster"),
			flags.Bool("skip-refused", "", "With --apply: skip the objects that cannot be moved to shoal"),
			flags.Bool("wireguard", "", "With --apply: connect the nodes of the new cluster over WireGuard, which is the default if a node "+
				"has a public IP address; false allows unencrypted traffic between public IP addresses"),
		},
		Examples: importExamples,
	}
}

func (s *importer) run(ctx context.Context, in command.Input) error {
	from := in.Text("from")
	if from == "" {
		return errors.New(`--from is missing: specify the Docker Engine socket of a swarm manager, for example --from unix:///var/run/docker.sock`)
	}
	s.IgnoreLastLogin() // --from is a socket of this machine.
	if in.Bool("apply") || in.Bool("back") {
		if err := s.RequireThisMachine(); err != nil {
			return err
		}
	}
	old, err := openSwarm(ctx, from)
	if err != nil {
		return err
	}
	defer old.Close()
	if s.checks.Service == nil {
		return errors.New(`"shoal import" must be run on Linux, on a manager of the Docker swarm`)
	}
	switch {
	case in.Bool("apply") && in.Bool("back"):
		return errors.New("--apply and --back are mutually exclusive")
	case in.Bool("apply"):
		return s.moveNode(ctx, in, old)
	case in.Bool("back"):
		return s.returnNode(ctx, old)
	}
	if j, _ := readJournal(); j != nil && old.info.Swarm.LocalNodeState == swarm.LocalNodeStateInactive {
		return fmt.Errorf("%s has left the swarm to move to the new cluster: use --apply to continue its move or to see the next "+
			"step, or --back to return it to the old cluster", j.Node.Name)
	}
	state, err := old.read(ctx)
	if err != nil {
		return fmt.Errorf("read the swarm at %s: %w", from, err)
	}
	plan := newPlan(state, s.checks)
	if in.Changed("format") {
		err = format.One(s.Out, in.Text("format"), plan)
	} else {
		err = page(plan).Flush(s.Out)
	}
	if err == nil && len(plan.Refused()) > 0 {
		return command.ExitError{Code: command.ExitFailed, Msg: ""}
	}
	return err
}

var importMarks = map[string]string{
	Same: "=", Differs: "~", Stops: "!", Again: "-", Refused: "x",
}

// page formats a migration plan. It lists the objects that change, and only counts the unchanged objects.
func page(p Plan) *format.Page {
	var out format.Page
	all, same := map[string]int{}, 0
	for _, c := range p.Changes {
		all[c.Kind]++
		if c.Action == Same {
			same++
		}
	}
	counts := []string{fmt.Sprintf("%d %s", len(p.Nodes), format.Plural(len(p.Nodes), "node"))}
	for _, kind := range []string{"service", "network", "secret", "config"} {
		counts = append(counts, fmt.Sprintf("%d %s", all[kind], format.Plural(all[kind], kind)))
	}
	out.Line("The swarm has %s.", strings.Join(counts, ", "))
	for _, action := range []struct{ name, title string }{
		{Refused, "Cannot be moved"},
		{Again, "Left out"},
		{Stops, "Down while their node moves"},
		{Differs, "Different afterwards"},
	} {
		title := action.title
		for _, c := range p.Changes {
			if c.Action != action.name {
				continue
			}
			if title != "" {
				out.Line("\n%s:", title)
				title = ""
			}
			out.Line("%s %s %s", importMarks[c.Action], c.Kind, c.Name)
			for _, note := range c.Notes {
				out.Line("    %s", note)
			}
		}
	}
	if same > 0 {
		out.Line("\n%d of %d objects stay as they are.", same, len(p.Changes))
	}
	for _, note := range p.Notes {
		out.Line("%s", note)
	}
	out.Line("\nNodes, in the order of the move (names, labels and roles are kept, IDs are new):")
	for i, n := range p.Nodes {
		out.Line("%3d. %s, %s, %s", i+1, n.Name, n.Addr, n.Role)
		for _, note := range n.Notes {
			out.Line("       %s", note)
		}
	}
	return &out
}
