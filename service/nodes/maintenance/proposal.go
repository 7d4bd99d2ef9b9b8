package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	// defaultTimeout is longer than the reboot of a large server takes.
	defaultTimeout = 15 * time.Minute
	minTimeout     = 10 * time.Second
	// maxSteps keeps a run within the size limit of a transaction.
	maxSteps = 1000
	// maxRefusals limits the nodes that one error lists.
	maxRefusals = 10
)

func refusal(format string, args ...any) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...))
}

// proposal is a run that has not started. Each node is added, skipped or refused, and one refusal refuses the run.
type proposal struct {
	facts
	options api.MaintenanceOptions
	// candidates are the nodes that have answered and are able to take part, in their order.
	candidates []*api.Node
	run        api.Maintenance
	plan       api.MaintenancePlan
	refusals   []string
}

// propose checks what all runs need, and asks the nodes. Without names, it considers all nodes.
func propose(
	ctx context.Context, c *control.Control, kind api.MaintenanceKind, names []string, options api.MaintenanceOptions,
) (*proposal, error) {
	v := c.View()
	timeout := cmp.Or(options.Timeout, defaultTimeout)
	if timeout < minTimeout {
		return nil, control.Invalid("--timeout %s: must be at least %s", timeout, minTimeout)
	}
	if err := checkIdle(v); err != nil {
		return nil, err
	}
	nodes, err := findNodes(v, names)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		nodes = slices.DeleteFunc(slices.Collect(v.Nodes.All()), (*api.Node).HasLeft)
	}
	skipped, err := findNodes(v, options.Skip)
	if err != nil {
		return nil, err
	}
	questions := map[string]api.HostRequest{}
	for _, n := range nodes {
		if !slices.Contains(skipped, n) && !n.IsTooOld() {
			questions[n.ID] = api.HostRequest{Inspect: kind == api.MaintenanceUpgrade, CheckReboot: kind == api.MaintenanceReboot}
		}
	}
	p := &proposal{facts: gather(ctx, c, questions), options: options, plan: api.MaintenancePlan{Nodes: []api.PlannedNode{}}}
	p.run = api.Maintenance{Kind: kind, State: api.MaintenanceRunning, Parallelism: 1, Timeout: timeout, StartedAt: p.now}
	p.screen(nodes, skipped, len(names) > 0)
	return p, nil
}

// checkIdle returns an error unless a run may start.
func checkIdle(v *store.View) error {
	if v.Cluster() == nil {
		return control.ErrNoCluster
	}
	if run := latestRun(v); run.IsRunning() {
		return refusal(`the %s that started at %s is still running: see "shoal swarm maintenance"`,
			run.Kind, run.StartedAt.Format(time.RFC3339))
	}
	return nil
}

// tooOld is the reason for refusing a node that cannot connect to this release.
const tooOld = api.TooOld + ", by installing the package on the node"

func findNodes(v *store.View, names []string) (nodes []*api.Node, err error) {
	for _, name := range names {
		n, err := control.FindNode(v, name)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	return nodes, nil
}

// screen finds the candidates. A node that has opted out is an error only if the user has named it.
func (p *proposal) screen(nodes, skipped []*api.Node, areNamed bool) {
	slices.SortFunc(nodes, func(a, b *api.Node) int {
		return cmp.Or(cmp.Compare(p.rank(a.ID), p.rank(b.ID)), cmp.Compare(p.name(a.ID), p.name(b.ID)))
	})
	for _, n := range nodes {
		optOut := p.hosts[n.ID].OptOut[p.run.Kind]
		problem := cmp.Or(optOut, p.memberProblem(n), p.hosts[n.ID].Unsupported)
		switch {
		case slices.Contains(skipped, n):
			p.skip(n, "--skip")
		case optOut != "" && !areNamed:
			p.skip(n, optOut)
		case n.IsTooOld():
			p.refuse(n, tooOld)
		case problem != "":
			p.refuse(n, problem)
		case p.silent[n.ID] != nil:
			p.refuse(n, "the node is unreachable or cannot answer: "+p.silent[n.ID].Error())
		default:
			p.candidates = append(p.candidates, n)
		}
	}
}

func (p *proposal) skip(n *api.Node, reason string) {
	p.plan.Skipped = append(p.plan.Skipped, api.SkippedNode{Node: p.name(n.ID), Reason: reason})
}

func (p *proposal) refuse(n *api.Node, reason string) {
	p.refusals = append(p.refusals, "node "+p.name(n.ID)+": "+reason)
}

func (p *proposal) warn(text string) {
	if !slices.Contains(p.plan.Warnings, text) {
		p.plan.Warnings = append(p.plan.Warnings, text)
	}
}

// add adds a node to the run, unless that would risk the quorum. checksum is empty for a reboot.
func (p *proposal) add(n *api.Node, planned api.PlannedNode, checksum string) {
	if risk := p.quorumRisk(n.ID, p.run.AllowManagerOutage); risk != "" {
		p.refuse(n, risk)
		return
	}
	if len(p.run.Steps) == maxSteps {
		p.skip(n, fmt.Sprintf("a run has at most %d nodes; start another run afterwards", maxSteps))
		return
	}
	if p.isManager(n.ID) && !p.hasSpareManager() {
		p.warn("the swarm has fewer than three managers: while a manager restarts, commands fail, " +
			"no task is replaced, and exclusive tasks may stop")
	}
	if p.locksOnRestart(n.ID) {
		p.warn(`autolock is on: run "shoal swarm unlock" on each manager after its restart`)
	}
	planned.NodeID, planned.Node = n.ID, p.name(n.ID)
	planned.Role, planned.Version = n.Role, p.hosts[n.ID].Version
	p.plan.Nodes = append(p.plan.Nodes, planned)
	p.run.Steps = append(p.run.Steps, api.MaintenanceStep{NodeID: n.ID, Node: planned.Node, Phase: api.StepPending, SHA256: checksum})
}

// start stores the run, unless it is refused, empty or a dry run.
func (p *proposal) start(ctx context.Context, c *control.Control) (api.MaintenancePlan, error) {
	if len(p.refusals) > 0 {
		return api.MaintenancePlan{}, refuseNodes(p.run.Kind, p.refusals)
	}
	if p.options.DryRun || len(p.run.Steps) == 0 {
		return p.plan, nil
	}
	p.run.ID = api.NewID()
	p.plan.RunID = p.run.ID
	entry := c.Caller().Entry(string(p.run.Kind), "swarm", p.view.Cluster().Spec.Name)
	if p.run.Version != "" {
		entry.Changes = []string{"version " + p.run.Version}
	}
	if p.run.Unattended {
		entry.Changes = []string{"maintenance window"}
	}
	entry.Changes = append(entry.Changes, fmt.Sprintf("nodes: %d", len(p.run.Steps)))
	for _, step := range p.run.Steps {
		if checksum := "sha256:" + step.SHA256; step.SHA256 != "" && !slices.Contains(entry.Changes, checksum) {
			entry.Changes = append(entry.Changes, checksum)
		}
	}
	return p.plan, c.Update(ctx, func(tx *store.Tx) error {
		if err := checkIdle(&tx.View); err != nil {
			return err
		}
		if p.run.Kind == api.MaintenanceUpgrade && tx.DataVersion() != p.view.DataVersion() {
			return refusal("the managers have just converted their data: repeat the command")
		}
		return storeRun(tx, &p.run, entry)
	})
}

func refuseNodes(kind api.MaintenanceKind, reasons []string) error {
	if more := len(reasons) - maxRefusals; more > 0 {
		reasons = append(reasons[:maxRefusals], fmt.Sprintf("and %d more nodes", more))
	}
	return refusal("the %s was refused, and nothing was changed:\n  %s\nFix the cause, or leave out a node with --skip NODE",
		kind, strings.Join(reasons, "\n  "))
}
