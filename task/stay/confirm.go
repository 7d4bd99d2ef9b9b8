package stay

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// ConfirmCall is the request with which a rebooted node checks its saved state with another node. A task never changes
// its node or its IP addresses, so its saved addresses are right for as long as its node has the task.
var ConfirmCall = rpc.Call[Question, Answer]{
	Path: "/shoal/confirm-tasks", Who: rpc.Nodes, Where: rpc.AnyNode, Unreadable: "unreadable list of tasks",
}

// Question describes the tasks that a rebooted node is about to start.
type Question struct {
	Index  uint64                // the raft index of the saved state
	Owners map[netip.Addr]string // task IDs, by IP address
}

// Answer is what another node knows.
type Answer struct {
	HasLeader bool `json:",omitempty"`
	// Tasks lists the IDs of the answering node's tasks and standalone containers. It is empty if an IP address of the
	// question now has another owner, for which the node would mistake the rebooted node's task.
	Tasks []string `json:",omitempty"`
}

func questionFor(saved *api.NodeState) Question {
	q := Question{Index: saved.Index, Owners: map[netip.Addr]string{}}
	for id, a := range saved.Tasks {
		for _, at := range a.Task.Networks {
			q.Owners[at.Addr.Addr()] = id
		}
	}
	return q
}

// Confirm answers ConfirmCall.
func (k *Keeper) Confirm(_ *http.Request, q Question) (Answer, error) {
	answer := Answer{HasLeader: k.cfg.HasLeader()}
	s, rebooted := k.latest.Load(), k.rebooted.Load()
	if s == nil {
		return answer, nil
	}
	if s.Index > q.Index && hasOtherOwner(s, q.Owners) {
		return answer, nil
	}
	for id, a := range s.Tasks {
		if shouldRun(a) && (rebooted == nil || whyHeld(s, a) == "") {
			answer.Tasks = append(answer.Tasks, id)
		}
	}
	for id, r := range s.Remotes {
		if r.NodeID == s.Node.ID && rebooted == nil {
			answer.Tasks = append(answer.Tasks, id)
		}
	}
	return answer, nil
}

// hasOtherOwner reports whether a state has given the IP address of a task that it no longer lists to another container.
// Sidecars share addresses, so a different ID alone is no conflict.
func hasOtherOwner(s *api.NodeState, owners map[netip.Addr]string) bool {
	wasGivenAway := func(at api.Attachment) bool {
		former, ok := owners[at.Addr.Addr()]
		return ok && s.Remotes[former] == nil
	}
	for _, a := range s.Tasks {
		if !api.Terminal(a.Task.Status.State) && slices.ContainsFunc(a.Task.Networks, wasGivenAway) {
			return true
		}
	}
	for _, r := range s.Remotes {
		if slices.ContainsFunc(r.Networks, wasGivenAway) {
			return true
		}
	}
	return false
}

const (
	// roundTimeout limits one round of questions. Nodes that it leaves out get their turn in a later round.
	roundTimeout = 4 * time.Second
	// maxAsking is how many nodes are asked at once.
	maxAsking = 32
)

// survey collects the answers of the other nodes.
type survey struct {
	saved *api.NodeState
	ask   func(context.Context, api.Peer, Question) (Answer, error)
	// nodeOf has the node ID of each saved task on another node, by task ID.
	nodeOf map[string]string

	mu        sync.Mutex
	open      map[string]api.Peer // the nodes that the next round asks
	byNode    map[string][]string // the tasks in the last answer of each node
	hasLeader bool                // a node had a leader in the last round
	accepted  bool                // a node has treated this node as a member
	refused   bool                // a node has not
}

// newSurvey returns a survey of the managers, and of the nodes with tasks that this node knows.
func newSurvey(saved *api.NodeState, ask func(context.Context, api.Peer, Question) (Answer, error)) *survey {
	s := &survey{saved: saved, ask: ask, nodeOf: map[string]string{}, open: map[string]api.Peer{}, byNode: map[string][]string{}}
	for id, r := range saved.Remotes {
		s.nodeOf[id] = r.NodeID
	}
	for _, e := range saved.Endpoints {
		for _, b := range e.Backends {
			s.nodeOf[b.TaskID] = b.NodeID
		}
	}
	for _, nodeID := range s.nodeOf {
		if p, ok := saved.Peers[nodeID]; ok {
			s.open[nodeID] = p
		}
	}
	for nodeID, p := range saved.Peers {
		if p.Manager {
			s.open[nodeID] = p
		}
	}
	return s
}

// wasRemoved reports whether all nodes that have answered say that this node is not a member.
func (s *survey) wasRemoved() bool { return s.refused && !s.accepted }

// round asks the open nodes. A node with a leader stays open, because its tasks can change.
func (s *survey) round(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	peers, q := s.open, questionFor(s.saved)
	s.open = map[string]api.Peer{}
	s.hasLeader = false
	var asking errgroup.Group
	asking.SetLimit(maxAsking)
	for _, p := range peers {
		asking.Go(func() error {
			answer, err := s.ask(ctx, p, q)
			s.note(p, answer, err)
			return nil
		})
	}
	_ = asking.Wait() // The functions return no errors.
}

func (s *survey) note(p api.Peer, answer Answer, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused = s.refused || errdefs.IsPermissionDenied(err)
	s.accepted = s.accepted || err == nil
	if err != nil || answer.HasLeader {
		s.open[p.NodeID] = p
	}
	if err != nil {
		return
	}
	s.hasLeader = s.hasLeader || answer.HasLeader
	s.byNode[p.NodeID] = answer.Tasks
}

// confirmed returns the IDs of the saved tasks that their nodes still have.
func (s *survey) confirmed() map[string]bool {
	all := map[string]bool{}
	for nodeID, tasks := range s.byNode {
		for _, id := range tasks {
			if s.nodeOf[id] == nodeID {
				all[id] = true
			}
		}
	}
	return all
}
