package swarmimport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
)

// returnNode returns this node to the old Docker Swarm cluster, from any stage of its migration to shoal.
func (s *importer) returnNode(ctx context.Context, old *oldSwarm) error {
	j, err := readJournal()
	if err != nil {
		return err
	}
	if j == nil {
		return errors.New("no move of this node to shoal was started: there is nothing to undo")
	}
	conn, state, err := s.newCluster(ctx)
	if err != nil {
		return err
	}
	demoted := old.info.Swarm.LocalNodeState == swarm.LocalNodeStateActive && !old.info.Swarm.ControlAvailable
	if demoted { // A demoted node leaves the old cluster first, so that it can join again as a manager.
		if err := old.SwarmLeave(ctx, false); err != nil {
			return err
		}
	}
	if demoted || old.info.Swarm.LocalNodeState == swarm.LocalNodeStateInactive {
		if err := s.rejoin(ctx, old, conn, state, j); err != nil {
			return interrupted(ctx, err)
		}
	}
	if err := s.restore(ctx, old, j); err != nil {
		return fmt.Errorf("%w\nrun the same command again to continue", interrupted(ctx, err))
	}
	fmt.Fprintf(s.Out, "%s is running in the old cluster again.\n", j.Node.Name)
	return removeJournal()
}

// rejoin makes this node leave the new shoal cluster and join the old Docker Swarm cluster.
func (s *importer) rejoin(ctx context.Context, old *oldSwarm, conn *client.Client, state swarm.LocalNodeState, j *journal) error {
	var manager string
	for _, m := range j.Managers {
		if clusterAt(ctx, m) == j.Swarm {
			manager = m
			break
		}
	}
	if len(j.Managers) == 0 {
		return errors.New("this node was the last node of the old cluster: the old cluster no longer exists, so the node cannot return to it")
	}
	if manager == "" {
		return fmt.Errorf(
			"no manager of the old cluster answers (%s): nodes can return only while the old cluster still has a manager",
			strings.Join(j.Managers, ", "),
		)
	}
	if state != swarm.LocalNodeStateInactive {
		if err := s.leaveNew(ctx, conn, j); err != nil {
			return err
		}
	}
	fmt.Fprintf(s.Out, "%s joins the old cluster\n", j.Node.Name)
	err := old.SwarmJoin(ctx, swarm.JoinRequest{
		ListenAddr: command.DefaultListenAddr, AdvertiseAddr: j.Node.Addr,
		RemoteAddrs: []string{manager}, JoinToken: j.Token.Reveal(),
	})
	if err != nil {
		return err
	}
	return pollUntil(ctx, roleChangeTimeout, "become a manager of the old cluster", func(ctx context.Context) (bool, error) {
		info, err := old.Info(ctx)
		if err != nil || !info.Swarm.ControlAvailable {
			return false, err
		}
		old.info = info
		_, err = old.SwarmInspect(ctx)
		return err == nil, err
	})
}

// clusterAt returns the ID of the Docker Swarm whose manager listens on an address, or "". It only checks
// that a manager is there and does not verify the certificate. The node that joins later verifies the
// certificate with the join token.
func clusterAt(ctx context.Context, address string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext(ctx, "tcp", address)
	if err != nil {
		return ""
	}
	defer conn.Close()
	for _, cert := range conn.(*tls.Conn).ConnectionState().PeerCertificates {
		if len(cert.Subject.Organization) > 0 {
			return cert.Subject.Organization[0]
		}
	}
	return ""
}

// orphans returns the names of the other nodes in a cluster if none of those nodes is a reachable manager.
func orphans(ctx context.Context, conn *client.Client, self string) (names []string, err error) {
	nodes, err := conn.NodeList(ctx, swarm.NodeListOptions{})
	for _, n := range nodes {
		switch {
		case n.ID == self || n.Status.State == swarm.NodeStateDown:
		case reachableManager(n):
			return nil, nil
		default:
			names = append(names, n.Description.Hostname)
		}
	}
	return names, err
}

// leaveNew stops the services that must not run in both clusters, and removes this node from the new shoal
// cluster. When the last node leaves, the new cluster ceases to exist.
func (s *importer) leaveNew(ctx context.Context, conn *client.Client, j *journal) error {
	info, err := conn.Info(ctx)
	if err != nil {
		return err
	}
	if !info.Swarm.ControlAvailable {
		if !slices.ContainsFunc(info.Swarm.RemoteManagers, func(m swarm.Peer) bool { return reachable(ctx, m.Addr) == nil }) {
			return errors.New(
				`this node is a worker of the new cluster, and no manager of that cluster answers: if the managers are permanently lost, run "shoal swarm leave --force" here, then run the same command again`,
			)
		}
		return fmt.Errorf("this node is a worker of the new cluster: run \"shoal node promote %s\" on a manager first", j.Node.Name)
	}
	if others, err := orphans(ctx, conn, info.Swarm.NodeID); err != nil {
		return err
	} else if len(others) > 0 {
		return fmt.Errorf("%s would have no manager in the new cluster: return these nodes to the old cluster first, or promote "+
			"one of them (\"shoal node promote %s\")", strings.Join(others, ", "), others[0])
	}
	stopped, err := changeServices(ctx, conn, func(now swarm.Service) (swarm.ServiceSpec, bool) {
		if !j.home(now.Spec.Name) || now.Spec.Labels[afterLabel] != "" {
			return now.Spec, false
		}
		return pause(now.Spec, j.Node.Name, j.Nodes), true
	})
	if err != nil {
		return err
	}
	if len(stopped) > 0 {
		fmt.Fprintf(s.Out, "These services are stopped until %s is running in the old cluster: %s\n", j.Node.Name, strings.Join(stopped, ", "))
	}
	if err := changeNode(ctx, conn, info.Swarm.NodeID, func(n *swarm.NodeSpec) { n.Availability = swarm.NodeAvailabilityDrain }); err != nil {
		return err
	}
	err = pollUntil(ctx, convergeTimeout, "stop the tasks on "+j.Node.Name, func(ctx context.Context) (bool, error) {
		tasks, err := conn.TaskList(ctx, swarm.TaskListOptions{})
		return err == nil && !hasActiveTasks(tasks, info.Swarm.NodeID), err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "%s leaves the new cluster\n", j.Node.Name)
	return conn.SwarmLeave(ctx, true)
}

// restore restores this node's labels, availability and role in the old Docker Swarm cluster, and restores
// the replica counts of the services there.
func (s *importer) restore(ctx context.Context, old *oldSwarm, j *journal) error {
	self := old.info.Swarm.NodeID
	nodes, err := old.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	for _, n := range nodes { // Remove the stale node entry that this node left behind when it left the old cluster.
		if n.ID != self && n.Description.Hostname == j.Node.Name && n.Status.State != swarm.NodeStateReady {
			if err := old.NodeRemove(ctx, n.ID, swarm.NodeRemoveOptions{Force: true}); err != nil {
				return err
			}
		}
	}
	err = changeNode(ctx, old.Client, self, func(n *swarm.NodeSpec) {
		n.Labels, n.Availability = maps.Clone(j.Node.Labels), j.Node.Availability
		if j.Node.Role == swarm.NodeRoleWorker {
			if n.Labels == nil {
				n.Labels = map[string]string{}
			}
			n.Labels[roleLabel] = string(swarm.NodeRoleWorker)
		}
	})
	if err != nil {
		return err
	}
	if nodes, err = old.NodeList(ctx, swarm.NodeListOptions{}); err != nil {
		return err
	}
	remain, all := remaining(nodes, "")
	_, err = changeServices(ctx, old.Client, func(now swarm.Service) (swarm.ServiceSpec, bool) {
		if spec, ok := startAtHome(now.Spec, j.Node.Name); ok {
			return spec, true
		}
		return shrink(now.Spec, remain, all, false)
	})
	if err != nil {
		return err
	}
	if err := demoteAgain(ctx, old); err != nil {
		return err
	}
	_, err = waitForServices(ctx, old.Client, j.Broken)
	return s.warnIfServicesSlow(err)
}
