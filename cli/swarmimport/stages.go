package swarmimport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// moveNode migrates this node to shoal. The migration has three stages, which can be told apart by the node's
// membership: in the old cluster, in no cluster, and in the new cluster. Each stage can be repeated, so an
// interrupted migration continues when the command is run again.

func (s *importer) moveNode(ctx context.Context, in command.Input, old *oldSwarm) error {
	conn, state, err := s.newCluster(ctx)
	if err != nil {
		return err
	}
	j, err := readJournal()
	if err != nil {
		return err
	}
	from := in.Text("from")
	inOld := old.info.Swarm.LocalNodeState != swarm.LocalNodeStateInactive
	switch {
	case inOld && state != swarm.LocalNodeStateInactive:
		return errors.New(`this node is in both clusters: run "shoal swarm leave --force" to remove it from the new cluster`)
	case !inOld && j == nil:
		return errors.New("this Docker Engine is not part of a swarm, and no move of this node to shoal was started: nothing to do")
	// The previous run was interrupted after the node was demoted.
	case inOld && j != nil && j.Leaving && !old.info.Swarm.ControlAvailable:
		if err := old.SwarmLeave(ctx, false); err != nil {
			return withResumeHint(ctx, err, from)
		}
	case inOld:
		if j, err = s.prepareMove(ctx, in, old, j); err != nil && ctx.Err() != nil {
			return errors.New("interrupted: nothing was changed")
		} else if err != nil {
			return err
		}
		for _, step := range []func() error{
			func() error { return s.promoteAll(ctx, old) },
			func() error { return s.evacuate(ctx, old, j) },
			func() error { return s.leaveOld(ctx, old, j) },
		} {
			if err := step(); err != nil {
				return withResumeHint(ctx, err, from)
			}
		}
	case state != swarm.LocalNodeStateInactive && in.Text("join-token") != "":
		if err := sameCluster(ctx, conn, j, in.Text("join-token")); err != nil {
			return err
		}
	}
	if err := s.useJoinFlags(in, j); err != nil {
		return err
	}
	if err := s.startInNew(ctx, conn, state, j, in.Set); err != nil {
		return withResumeHint(ctx, err, from)
	}
	if err := s.finishMove(ctx, conn, j, in); err != nil {
		return withResumeHint(ctx, err, from)
	}
	return nil
}

// withResumeHint adds instructions for continuing or undoing the migration to an error.
func withResumeHint(ctx context.Context, err error, from string) error {
	return fmt.Errorf(
		"%w\nRun the same command again to continue, or \"shoal import --from %s --back\" to return this node to the old cluster",
		interrupted(ctx, err),
		from,
	)
}

// interrupted replaces the error with a plain "interrupted" error if the context was canceled.
func interrupted(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted")
	}
	return err
}

// sameCluster returns an error if this node is in a different cluster than the cluster that the join token
// belongs to.
func sameCluster(ctx context.Context, conn *client.Client, j *journal, token string) error {
	own := j.JoinToken
	if cluster, err := conn.SwarmInspect(ctx); err == nil { // This call fails on workers, which use the saved join token instead.
		own = secret.New(cluster.JoinTokens.Manager)
	}
	if tokenCAPart(own.Reveal()) != tokenCAPart(token) {
		return errors.New(
			`this node is already in a different shoal cluster than the cluster given by --join: run "shoal swarm leave --force" to remove the node from it and stop the node's tasks, then run the same command again`,
		)
	}
	return nil
}

// tokenCAPart returns the part of a join token that identifies the cluster's root certificate.
func tokenCAPart(token string) string { return token[:max(0, strings.LastIndexByte(token, '-'))] }

// newCluster returns a client for this node's shoal daemon, and the node's cluster membership state.
func (s *importer) newCluster(ctx context.Context) (*client.Client, swarm.LocalNodeState, error) {
	if err := s.EnsureDaemon(ctx); err != nil {
		return nil, "", err
	}
	conn, err := s.API()
	if err != nil {
		return nil, "", err
	}
	info, err := conn.Info(ctx)
	return conn, info.Swarm.LocalNodeState, err
}

// prepareMove runs all possible checks before the migration changes anything, and then saves the migration
// state to the journal file.
func (s *importer) prepareMove(ctx context.Context, in command.Input, old *oldSwarm, had *journal) (*journal, error) {
	state, err := old.readSettled(ctx)
	if err == nil && old.othersMoving(state.Nodes) != "" {
		if err = old.awaitOthers(ctx); err == nil {
			state, err = old.readSettled(ctx)
		}
	}
	if err != nil {
		return nil, err
	}
	plan := newPlan(state, s.checks)
	if refused := plan.Refused(); len(refused) > 0 && !in.Bool("skip-refused") {
		return nil, fmt.Errorf("nothing was changed: %s cannot be moved (\"shoal import\" without --apply shows why); "+
			"use --skip-refused to skip these objects", strings.Join(refused, ", "))
	}
	i := slices.IndexFunc(plan.Nodes, func(n Node) bool { return n.ID == state.Self.NodeID })
	if i < 0 {
		return nil, fmt.Errorf("the swarm does not list this node (%s)", state.Self.NodeID)
	}
	var before string // The name of a node that has already migrated.
	for _, n := range state.Nodes {
		if n.ID != state.Self.NodeID && n.Spec.Labels[movedLabel] != "" {
			before = n.Description.Hostname
		}
	}
	j := &journal{
		Swarm: plan.Swarm, Node: plan.Nodes[i], Objects: plan.Objects,
		Token: secret.New(state.Cluster.JoinTokens.Manager), Next: slices.Delete(slices.Clone(plan.Nodes), i, i+1),
	}
	_, j.Nodes = remaining(state.Nodes, "")
	for _, m := range state.Self.RemoteManagers {
		if m.NodeID != state.Self.NodeID {
			j.Managers = append(j.Managers, m.Addr)
		}
	}
	for _, n := range j.Next { // The remaining nodes will be promoted to managers.
		if addr := net.JoinHostPort(n.Addr, "2377"); !slices.Contains(j.Managers, addr) {
			j.Managers = append(j.Managers, addr)
		}
	}
	if had != nil && had.Swarm == j.Swarm {
		j.Join, j.JoinToken = had.Join, had.JoinToken
		j.Node.Availability = had.Node.Availability // Keep the original availability, because an earlier run has drained the node.
		j.Broken = had.Broken
	}
	if err := s.useJoinFlags(in, j); err != nil {
		return nil, err
	}
	if before != "" && j.Join == "" {
		return nil, fmt.Errorf("nothing was changed: %s has moved already, and this node must join its cluster: "+
			"run the command that was printed on that node, with --join and --join-token (\"shoal import --from %s --apply\" on %s "+
			"prints the command again)", before, in.Text("from"), before)
	}
	for _, n := range plan.Nodes {
		if len(n.Notes) > 0 {
			return nil, fmt.Errorf("nothing was changed: node %s: %s", n.Name, n.Notes[0])
		}
	}
	if err := s.checkWireGuard(in.Set, plan.Nodes); err != nil {
		return nil, err
	}
	switch {
	case j.Join != "":
		if err := s.mayJoin(ctx, j); err != nil {
			return nil, fmt.Errorf("nothing was changed: %w", err)
		}
		j.Objects.Secrets = nil // The new cluster already has the secrets.
	case had != nil && had.Swarm == j.Swarm && slices.EqualFunc(had.Objects.Secrets, j.Objects.Secrets, func(a, b swarm.SecretSpec) bool { return a.Name == b.Name && len(a.Data) > 0 }):
		j.Objects.Secrets = had.Objects.Secrets
	default:
		if err := s.fetchImages(ctx, old, j.Objects.Services); err != nil {
			return nil, err
		}
		fmt.Fprintf(s.Out, "Reading %d %s\n", len(j.Objects.Secrets), format.Plural(len(j.Objects.Secrets), "secret"))
		if err := old.readSecrets(ctx, state.Secrets, j.Objects.Secrets); err != nil {
			return nil, err
		}
	}
	return j, j.write()
}

// othersMoving returns the name of another node that has started to migrate but is still in the old cluster,
// or "" if there is none.
func (o *oldSwarm) othersMoving(nodes []swarm.Node) string {
	for _, n := range nodes {
		if n.ID != o.info.Swarm.NodeID && n.Status.State == swarm.NodeStateReady && n.Spec.Labels[movedLabel] != "" {
			return n.Description.Hostname
		}
	}
	return ""
}

// nodeLeaveTimeout is how long Docker Swarm may still show a node as ready after the node has left.
const nodeLeaveTimeout = 45 * time.Second

// awaitOthers waits until no other node is migrating. Docker Swarm takes a while to notice that a node has left.
func (o *oldSwarm) awaitOthers(ctx context.Context) error {
	var name string
	err := pollUntil(ctx, nodeLeaveTimeout, "confirm that the previous node has left the old cluster", func(ctx context.Context) (bool, error) {
		nodes, err := o.NodeList(ctx, swarm.NodeListOptions{})
		if err == nil {
			name = o.othersMoving(nodes)
		}
		return err == nil && name == "", err
	})
	if err != nil && name != "" && ctx.Err() == nil {
		return fmt.Errorf("nothing was changed: the move of %s is not complete: "+
			"run the same command on that node again, or run it with --back instead of --apply", name)
	}
	return err
}

// useJoinFlags stores the new cluster's manager address and join token from the command line in the journal.
func (s *importer) useJoinFlags(in command.Input, j *journal) error {
	if !in.AnyChanged("join", "join-token") {
		return nil
	}
	address, err := command.NodeAddress(in.Text("join"))
	if err != nil || in.Text("join") == "" {
		return fmt.Errorf("--join %q: must be the address of a manager of the new cluster, such as 10.0.0.1:2377", in.Text("join"))
	}
	j.Join, j.JoinToken = address, secret.New(in.Text("join-token"))
	if j.JoinToken.IsZero() {
		return errors.New(`--join-token is missing: run "shoal swarm join-token -q manager" on a manager of the new cluster to print the token`)
	}
	if tokenCAPart(j.JoinToken.Reveal()) == tokenCAPart(j.Token.Reveal()) {
		return errors.New(`--join-token is the token of the old cluster: run "shoal swarm join-token -q manager" to print the token of the new cluster`)
	}
	return nil
}

// reachable returns an error if nothing listens on an address.
func reachable(ctx context.Context, address string) error {
	conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("the new cluster's manager does not answer: %w", err)
	}
	return conn.Close()
}

// mayJoin returns an error if the new cluster would not accept this node as a manager.
func (s *importer) mayJoin(ctx context.Context, j *journal) error {
	if err := reachable(ctx, j.Join); err != nil {
		return err
	}
	role, err := s.checks.Token(ctx, j.Join, j.JoinToken.Reveal())
	if err == nil && role != swarm.NodeRoleManager {
		err = fmt.Errorf(
			`--join-token is the token for %ss, but this node must join as a manager: run "shoal swarm join-token -q manager" on a manager of the new cluster to print the right token`,
			role,
		)
	}
	return err
}

// startInNew joins this node to the new cluster, or creates that cluster, and starts the services there.
func (s *importer) startInNew(ctx context.Context, conn *client.Client, state swarm.LocalNodeState, j *journal, f flags.Set) error {
	if state == swarm.LocalNodeStateInactive {
		if j.Done && j.Join == "" {
			return errors.New("this node has left the new cluster that it created: specify a manager of the new cluster with --join and --join-token")
		}
		if err := s.joinOrInitNew(ctx, conn, j, f); err != nil {
			return err
		}
	}
	if err := awaitManager(ctx, conn); err != nil {
		return err
	}
	if j.Join == "" && !j.Done {
		if err := s.createObjects(ctx, conn, j); err != nil {
			return err
		}
	}
	return s.activateNode(ctx, conn, j, f.Bool("finish"))
}

// managerFor returns the address of a manager that the next node can join. It does not choose this node if
// this node is about to become a worker.
func managerFor(nodes []swarm.Node, j *journal) string {
	for _, n := range nodes {
		self := n.Description.Hostname == j.Node.Name
		if reachableManager(n) && self == (j.Node.Role == swarm.NodeRoleManager) {
			return n.ManagerStatus.Addr
		}
	}
	return j.Join
}

func reachableManager(n swarm.Node) bool {
	return n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable
}

// finishMove finishes the migration of this node. It discards the saved state that is no longer needed, and prints
// the next step.
func (s *importer) finishMove(ctx context.Context, conn *client.Client, j *journal, in command.Input) error {
	cluster, err := conn.SwarmInspect(ctx)
	if err != nil {
		return err
	}
	nodes, err := conn.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	if j.Node.Role == swarm.NodeRoleWorker && !slices.ContainsFunc(nodes, func(n swarm.Node) bool {
		return n.Description.Hostname != j.Node.Name && reachableManager(n)
	}) {
		j.Node.Role = swarm.NodeRoleManager
		s.Warn([]string{fmt.Sprintf("%s was a worker, but stays a manager because the new cluster has no other manager; "+
			"to demote it later, run \"shoal node demote %s\"", j.Node.Name, j.Node.Name)})
	}
	manager := managerFor(nodes, j)
	// Remove the nodes that are already in the new cluster from the saved list of nodes to migrate next. The
	// list can be out of date if this node migrated long ago.
	j.Next = slices.DeleteFunc(j.Next, func(next Node) bool {
		return slices.ContainsFunc(nodes, func(n swarm.Node) bool {
			return n.Description.Hostname == next.Name && n.Status.State == swarm.NodeStateReady
		})
	})
	if j.Node.Role == swarm.NodeRoleWorker {
		info, err := conn.Info(ctx)
		if err != nil {
			return err
		}
		if err := changeNode(ctx, conn, info.Swarm.NodeID, func(n *swarm.NodeSpec) { n.Role = swarm.NodeRoleWorker }); err != nil {
			return err
		}
	}
	fmt.Fprintf(s.Out, "%s is running in the new cluster.\n", j.Node.Name)
	if len(j.Next) == 0 {
		fmt.Fprintln(s.Out, "All nodes have moved.")
		return removeJournal()
	}
	j.Done, j.Objects = true, j.homes()
	if err := j.write(); err != nil {
		return err
	}
	next, from, flags := j.Next[0], in.Text("from"), ""
	if in.Bool("skip-refused") {
		flags = " --skip-refused"
	}
	fmt.Fprintf(s.Out, "%d of %d nodes have moved. Next, run this on %s (%s):\n\n    shoal import --from %s --apply%s --join %s "+
		"--join-token %s\n\nTo return to the old cluster, run this on this node: shoal import --from %s --back\n",
		j.Nodes-len(j.Next), j.Nodes, next.Name, next.Addr, from, flags, manager, cluster.JoinTokens.Manager, from)
	return nil
}
