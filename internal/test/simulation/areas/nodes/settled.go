package nodes

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// repair completes the procedures that faults have interrupted.
func (a *area) repair(r *play.Run) {
	retry(r, recoveryTime, func() bool {
		isDone := true
		for _, h := range r.Hosts() {
			isDone = a.join(r, h) && isDone
		}
		return a.removeStaleNodes(r) && isDone
	})
}

// settled requires that the nodes are exactly the hosts that are not retired, that each one is ready and has its intended role,
// and that raft has exactly the managers.
func (a *area) settled(r *play.Run) error {
	state := r.State()
	problems := []error{checkRaft(r)}
	hosts := 0
	for _, h := range r.Hosts() {
		if m := a.member(h); m.endRetirement == nil || m.mustJoin {
			hosts++
			if err := checkNode(r, h, m); err != nil {
				problems = append(problems, fmt.Errorf("host %s: %w", h.Name, err))
			}
		}
	}
	if state.Nodes.Len() != hosts {
		problems = append(problems, fmt.Errorf("the cluster has %d nodes, but %d hosts", state.Nodes.Len(), hosts))
	}
	if c := state.Cluster(); c.RootCA.Rotation != nil {
		problems = append(problems, errors.New("the rotation of the root CA has not ended"))
	} else if len(c.Lock.Previous) > 0 {
		problems = append(problems, errors.New("some manager still needs an earlier unlock key"))
	}
	if err := errors.Join(problems...); err != nil {
		return err
	}
	return checkReachable(r)
}

func checkNode(r *play.Run, h *world.Host, m member) error {
	n, exists := nodeOf(r, h)
	switch {
	case !exists || m.mustJoin:
		return errors.New("it is not a node of the cluster")
	case !isReady(r, h):
		return fmt.Errorf("its node is %s on %s: %s", n.Status.State, n.Description.Hostname, n.Status.Message)
	case n.Role != n.Spec.Role || m.role != "" && n.Role != m.role:
		return fmt.Errorf("it is a %s whose spec says %s, and the operator has asked for %q", n.Role, n.Spec.Role, m.role)
	case hasManagerFiles(h) != (n.Role == swarm.NodeRoleManager):
		return fmt.Errorf("its data directory is not that of a %s", n.Role)
	case n.Role == swarm.NodeRoleManager && h.Raft().LeaderID != leader(r).NodeID():
		return errors.New("it does not follow the leader")
	case n.Description.TLSInfo.TrustRoot != string(r.State().Cluster().Trust().Roots):
		return errors.New("it does not trust exactly the cluster's root CA")
	case n.DuplicateReason() != "":
		return errors.New(n.DuplicateReason())
	}
	return nil
}

// checkRaft returns an error unless a manager leads, and the voters in raft are exactly the managers.
func checkRaft(r *play.Run) error {
	raft := leader(r).Raft()
	if raft.State != "Leader" {
		return errors.New("no manager leads")
	}
	managers := 0
	for n := range r.State().Nodes.All() {
		if !isManager(n) {
			continue
		}
		managers++
		if n.Role != n.Spec.Role || !slices.Contains(raft.Servers, cluster.Server{NodeID: n.ID, Voter: true}) {
			return fmt.Errorf("the manager %s does not vote in raft, or its role is changing", n.Description.Hostname)
		}
	}
	if managers != len(raft.Servers) {
		return fmt.Errorf("raft has %d members, but the cluster has %d managers", len(raft.Servers), managers)
	}
	return nil
}

// checkReachable returns an error unless the leader lists all managers as reachable.
func checkReachable(r *play.Run) error {
	outcome := leader(r).Run(world.Command{Args: []string{"node", "ls", "--format", "{{.Hostname}}={{.ManagerStatus}}"}, Quiet: true})
	if !outcome.OK() || strings.Contains(outcome.Stdout, "Unreachable") {
		return fmt.Errorf("not all managers are reachable: %s", outcome)
	}
	return nil
}
