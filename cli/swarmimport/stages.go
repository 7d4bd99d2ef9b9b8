package swarmimport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"shoal/cli/command"
	"shoal/cli/format"
	"shoal/internal/secret"
)

// A node moves in three stages, and where it stands can be seen from its memberships: in the old cluster, in none, in
// the new one. Each stage can be repeated, so an interrupted move continues when the command is run again.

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
		return errors.New(`this node is in both clusters: "shoal swarm leave --force" takes it out of the new one`)
	case !inOld && j == nil:
		return errors.New("this engine is in no swarm, and no move of this node was begun: nothing to do")
	case inOld && j != nil && j.Leaving && !old.info.Swarm.ControlAvailable: // interrupted after it was demoted
		if err := old.SwarmLeave(ctx, false); err != nil {
			return howToGoOn(ctx, err, from)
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
			func() error { return s.depart(ctx, old, j) },
		} {
			if err := step(); err != nil {
				return howToGoOn(ctx, err, from)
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
	if err := s.arrive(ctx, conn, state, j, in.Bool("finish")); err != nil {
		return howToGoOn(ctx, err, from)
	}
	if err := s.moved(ctx, conn, j, in); err != nil {
		return howToGoOn(ctx, err, from)
	}
	return nil
}

// howToGoOn adds to an error what the user can do now.
func howToGoOn(ctx context.Context, err error, from string) error {
	return fmt.Errorf("%w\nRun the same command again to continue, or \"shoal import --from %s --back\" to return this node to the old cluster", interrupted(ctx, err), from)
}

// interrupted replaces an error that only says that the context ended.
func interrupted(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted")
	}
	return err
}

// sameCluster returns an error if this node is in another cluster than the one that a token is for.
func sameCluster(ctx context.Context, conn *client.Client, j *journal, token string) error {
	own := j.JoinToken
	if cluster, err := conn.SwarmInspect(ctx); err == nil { // workers cannot ask
		own = secret.New(cluster.JoinTokens.Manager)
	}
	if authority(own.Reveal()) != authority(token) {
		return errors.New(`this node is in another new cluster than the one of --join: "shoal swarm leave --force" takes it out and stops what runs there; then run the same command again`)
	}
	return nil
}

// authority returns the part of a join token that identifies the cluster's root certificate.
func authority(token string) string { return token[:max(0, strings.LastIndexByte(token, '-'))] }

// newCluster returns the client of this node's shoal daemon, and whether it is in a cluster.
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

// prepareMove checks everything that can be checked before it changes anything, and writes the journal.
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
		return nil, fmt.Errorf("nothing was changed: %s cannot be moved (\"shoal import\" without --apply says why); --skip-refused leaves them out", strings.Join(refused, ", "))
	}
	i := slices.IndexFunc(plan.Nodes, func(n Node) bool { return n.ID == state.Self.NodeID })
	if i < 0 {
		return nil, fmt.Errorf("the swarm does not list this node (%s)", state.Self.NodeID)
	}
	var before string // a node that has moved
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
	for _, n := range j.Next { // these become managers
		if addr := net.JoinHostPort(n.Addr, "2377"); !slices.Contains(j.Managers, addr) {
			j.Managers = append(j.Managers, addr)
		}
	}
	if had != nil && had.Swarm == j.Swarm {
		j.Join, j.JoinToken = had.Join, had.JoinToken
		j.Node.Availability = had.Node.Availability // it is drained now
		j.Broken = had.Broken
	}
	if err := s.useJoinFlags(in, j); err != nil {
		return nil, err
	}
	if before != "" && j.Join == "" {
		return nil, fmt.Errorf("nothing was changed: %s has moved already, and this node must join its cluster: run the command that was printed there, with --join and --join-token (\"shoal import --from %s --apply\" on %s prints it again)", before, in.Text("from"), before)
	}
	for _, n := range plan.Nodes {
		if len(n.Notes) > 0 {
			return nil, fmt.Errorf("nothing was changed: node %s: %s", n.Name, n.Notes[0])
		}
	}
	switch {
	case j.Join != "":
		if err := s.mayJoin(ctx, j); err != nil {
			return nil, fmt.Errorf("nothing was changed: %w", err)
		}
		j.Objects.Secrets = nil // the new cluster has them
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

// othersMoving returns another node that is still in the old cluster, and on its way to the new one; "" if there is none.
func (o *oldSwarm) othersMoving(nodes []swarm.Node) string {
	for _, n := range nodes {
		if n.ID != o.info.Swarm.NodeID && n.Status.State == swarm.NodeStateReady && n.Spec.Labels[movedLabel] != "" {
			return n.Description.Hostname
		}
	}
	return ""
}

// leftFor is how long Docker Swarm may show a node as ready that has left.
const leftFor = 45 * time.Second

// awaitOthers waits until no other node moves. Docker Swarm notices late that one has left.
func (o *oldSwarm) awaitOthers(ctx context.Context) error {
	var name string
	err := until(ctx, leftFor, "wait for the node that moved before", func(ctx context.Context) (bool, error) {
		nodes, err := o.NodeList(ctx, swarm.NodeListOptions{})
		if err == nil {
			name = o.othersMoving(nodes)
		}
		return err == nil && name == "", err
	})
	if err != nil && name != "" && ctx.Err() == nil {
		return fmt.Errorf("nothing was changed: the move of %s is not complete: run the same command there again, or with --back instead of --apply", name)
	}
	return err
}

// useJoinFlags takes the new cluster's address from the command line.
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
		return errors.New(`--join-token is missing: "shoal swarm join-token -q manager" prints it on a manager of the new cluster`)
	}
	if authority(j.JoinToken.Reveal()) == authority(j.Token.Reveal()) {
		return errors.New(`--join-token is that of the old cluster: "shoal swarm join-token -q manager" prints the new one's`)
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
	if errdefs.IsNotFound(err) {
		return nil // a manager of an earlier release tells only who joins
	}
	if err == nil && role != swarm.NodeRoleManager {
		err = fmt.Errorf(`--join-token is that of %ss, and this node must join as a manager: "shoal swarm join-token -q manager" prints the right one on a manager of the new cluster`, role)
	}
	return err
}

// arrive makes this node serve in the new cluster.
func (s *importer) arrive(ctx context.Context, conn *client.Client, state swarm.LocalNodeState, j *journal, finish bool) error {
	if state == swarm.LocalNodeStateInactive {
		if j.Done && j.Join == "" {
			return errors.New("this node has left the cluster that it began: name a manager of the new cluster with --join and --join-token")
		}
		if err := s.enter(ctx, conn, j); err != nil {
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
	return s.settleIn(ctx, conn, j, finish)
}

// managerFor returns the address of a manager that the next node can join: not this one if it is to be a worker.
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

// moved forgets what is not needed any more, and says what to do next.
func (s *importer) moved(ctx context.Context, conn *client.Client, j *journal, in command.Input) error {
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
		s.Warn([]string{fmt.Sprintf("%s was a worker, and stays a manager, as the new cluster has no other one; later: \"shoal node demote %s\"", j.Node.Name, j.Node.Name)})
	}
	manager := managerFor(nodes, j)
	j.Next = slices.DeleteFunc(j.Next, func(next Node) bool { // if this node moved long ago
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
	fmt.Fprintf(s.Out, "%s serves in the new cluster.\n", j.Node.Name)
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
	fmt.Fprintf(s.Out, "%d of %d nodes have moved. Next, on %s (%s):\n\n    shoal import --from %s --apply%s --join %s --join-token %s\n\nTo go back, on this node: shoal import --from %s --back\n",
		j.Nodes-len(j.Next), j.Nodes, next.Name, next.Addr, from, flags, manager, cluster.JoinTokens.Manager, from)
	return nil
}
