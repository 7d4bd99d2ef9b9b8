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

	"shoal/cli/command"
)

// returnNode takes this node back to the old cluster, from wherever its move stands.
func (s *importer) returnNode(ctx context.Context, old *oldSwarm) error {
	j, err := readJournal()
	if err != nil {
		return err
	}
	if j == nil {
		return errors.New("no move of this node was begun: nothing to take back")
	}
	conn, state, err := s.newCluster(ctx)
	if err != nil {
		return err
	}
	demoted := old.info.Swarm.LocalNodeState == swarm.LocalNodeStateActive && !old.info.Swarm.ControlAvailable
	if demoted { // it joins again as a manager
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
	fmt.Fprintf(s.Out, "%s serves in the old cluster again.\n", j.Node.Name)
	return removeJournal()
}

// rejoin leaves the new cluster and joins the old one.
func (s *importer) rejoin(ctx context.Context, old *oldSwarm, conn *client.Client, state swarm.LocalNodeState, j *journal) error {
	var manager string
	for _, m := range j.Managers {
		if clusterAt(ctx, m) == j.Swarm {
			manager = m
			break
		}
	}
	if len(j.Managers) == 0 {
		return errors.New("the old cluster ended with this node: there is none to return to")
	}
	if manager == "" {
		return fmt.Errorf("no manager of the old cluster answers (%s): nodes can return only while one is left there", strings.Join(j.Managers, ", "))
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
	return until(ctx, roleFor, "become a manager of the old cluster", func(ctx context.Context) (bool, error) {
		info, err := old.Info(ctx)
		if err != nil || !info.Swarm.ControlAvailable {
			return false, err
		}
		old.info = info
		_, err = old.SwarmInspect(ctx)
		return err == nil, err
	})
}

// clusterAt returns the ID of the Docker Swarm whose manager listens on an address, or "". It only looks whether there is
// one: who joins verifies its certificate by the token.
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

// orphans returns the other nodes of a cluster if none of them is a manager.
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

// leaveNew stops what must run only once, and takes this node out of the new cluster. The last node ends it.
func (s *importer) leaveNew(ctx context.Context, conn *client.Client, j *journal) error {
	info, err := conn.Info(ctx)
	if err != nil {
		return err
	}
	if !info.Swarm.ControlAvailable {
		if !slices.ContainsFunc(info.Swarm.RemoteManagers, func(m swarm.Peer) bool { return reachable(ctx, m.Addr) == nil }) {
			return errors.New(`this node is a worker of the new cluster, and no manager of that answers: if they are gone for good, run "shoal swarm leave --force" here, then the same command again`)
		}
		return fmt.Errorf("this node is a worker of the new cluster: run \"shoal node promote %s\" on a manager first", j.Node.Name)
	}
	if others, err := orphans(ctx, conn, info.Swarm.NodeID); err != nil {
		return err
	} else if len(others) > 0 {
		return fmt.Errorf("%s would have no manager in the new cluster: return them first, or promote one (\"shoal node promote %s\")", strings.Join(others, ", "), others[0])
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
		fmt.Fprintf(s.Out, "Stopped until %s serves in the old cluster: %s\n", j.Node.Name, strings.Join(stopped, ", "))
	}
	if err := changeNode(ctx, conn, info.Swarm.NodeID, func(n *swarm.NodeSpec) { n.Availability = swarm.NodeAvailabilityDrain }); err != nil {
		return err
	}
	err = until(ctx, settleFor, "stop the tasks on "+j.Node.Name, func(ctx context.Context) (bool, error) {
		tasks, err := conn.TaskList(ctx, swarm.TaskListOptions{})
		return err == nil && !occupied(tasks, info.Swarm.NodeID), err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "%s leaves the new cluster\n", j.Node.Name)
	return conn.SwarmLeave(ctx, true)
}

// restore gives this node its place in the old cluster, and the services their replicas.
func (s *importer) restore(ctx context.Context, old *oldSwarm, j *journal) error {
	self := old.info.Swarm.NodeID
	nodes, err := old.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	for _, n := range nodes { // what this node was before it left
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
	_, err = settle(ctx, old.Client, j.Broken)
	return s.arrived(err)
}
