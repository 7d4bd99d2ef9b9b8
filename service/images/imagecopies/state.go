package imagecopies

import (
	"maps"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// grace is how long the images on an unavailable node still count as copies. It is longer than short
	// network outages, daemon restarts, and the time that nodes need to find a new leader.
	grace = 20 * time.Second
	// retryMin and retryMax are the limits of the backoff between attempts to copy the same image.
	retryMin, retryMax = 2 * time.Second, 10 * time.Minute
)

// state is the leader's in-memory knowledge of which nodes have which images. A new leader starts with an
// empty state and queries the nodes.
type state struct {
	// round counts the rounds of node queries, starting at 1. It orders queries and events without using a clock.
	round  uint64
	nodes  map[string]*nodeState  // keyed by node ID
	images map[string]*imageState // keyed by need.key
	// copying maps the ID of each node that is receiving an image to that image's key.
	copying map[string]string
}

type nodeState struct {
	*api.Node
	inventory api.ImageInventory
	answered  uint64 // the round in which the inventory was received; 0 if there is no inventory
	askedAt   time.Time
	// keeps has the images that the last query has asked the node to keep in its content store.
	keeps []string
	// failingSince is when the node became not ready or stopped responding. It is reset by the node's next response.
	failingSince time.Time
}

type imageState struct {
	// surveyAt is when the leader last started to ask all nodes whether they have this image. surveyRound is
	// the number of the query round at that time. Responses from earlier rounds do not count for this image.
	surveyRound uint64
	surveyAt    time.Time
	holders     int       // number of nodes that had the image at the last evaluation
	shortSince  time.Time // since when the image has had too few copies; zero while it has enough
	deployed    time.Time // when the last deployment of a git stack that uses the image finished
	// attempts counts the copy attempts since the image last had enough copies. failures counts the failed
	// attempts per node.
	attempts  int
	failures  map[string]int
	retryAt   time.Time
	lastError string
}

func newState() *state {
	return &state{round: 1, nodes: map[string]*nodeState{}, images: map[string]*imageState{}, copying: map[string]string{}}
}

func isReady(n *api.Node) bool { return n.Status.State == swarm.NodeStateReady && !n.NoEngine }

// isAvailable reports whether the node can currently send or receive an image.
func (n *nodeState) isAvailable() bool { return n.failingSince.IsZero() }

// counts reports whether the node is available, or has been unavailable for less than the grace period.
func (n *nodeState) counts(now time.Time) bool {
	return n.isAvailable() || now.Sub(n.failingSince) < grace
}

// observe updates the state with the current nodes and the currently needed images.
func (s *state) observe(v *store.View, needs []need, now time.Time) {
	maps.DeleteFunc(s.nodes, func(id string, _ *nodeState) bool {
		_, exists := v.Nodes.Get(id)
		return !exists || len(needs) == 0
	})
	needed := map[string]bool{}
	for _, n := range needs {
		needed[n.key] = true
		if s.images[n.key] == nil {
			s.images[n.key] = &imageState{}
			s.survey(s.images[n.key], now)
		}
	}
	maps.DeleteFunc(s.images, func(key string, _ *imageState) bool { return !needed[key] })
	if len(needs) == 0 {
		return
	}
	for node := range v.Nodes.All() {
		n := s.nodes[node.ID]
		if n == nil {
			n = &nodeState{}
			s.nodes[node.ID] = n
		}
		n.Node = node
		if isReady(node) || !n.isAvailable() {
			continue
		}
		n.failingSince = now
		if !node.DownSince.IsZero() && node.DownSince.Before(now) {
			n.failingSince = node.DownSince
		}
	}
	s.observeDeployments(v, needs, now)
}

// survey requires all nodes to be queried for an image before any decision is made about it.
func (s *state) survey(image *imageState, now time.Time) {
	image.surveyRound, image.surveyAt = s.round, now
}

// isSurveyed reports whether all relevant nodes have responded to the query for an image, or the grace period
// for responding has passed.
func (s *state) isSurveyed(image *imageState, now time.Time) bool {
	if now.Sub(image.surveyAt) >= grace {
		return true
	}
	for _, n := range s.nodes {
		if n.counts(now) && n.answered < image.surveyRound {
			return false
		}
	}
	return true
}

// answer is a node's response to an image query.
type answer struct {
	inventory api.ImageInventory
	err       error
}

// record stores the responses of the queried nodes and ends the current round.
func (s *state) record(answers map[string]answer, now time.Time) {
	for id, a := range answers {
		n := s.nodes[id]
		n.askedAt = now
		if a.err != nil {
			if n.isAvailable() {
				n.failingSince = now
			}
			continue
		}
		if a.inventory.Store == nil {
			a.inventory.Store = n.inventory.Store
		}
		n.inventory, n.answered, n.failingSince = a.inventory, s.round, time.Time{}
	}
	s.round++
}

// copyEnded records the result of an image copy. The node's next inventory shows whether the copy really helped.
func (s *state) copyEnded(nodeID string, err error, now time.Time) {
	image := s.images[s.copying[nodeID]]
	delete(s.copying, nodeID)
	n := s.nodes[nodeID]
	if image == nil || n == nil {
		return
	}
	n.askedAt = time.Time{}
	image.retryAt = now.Add(reconcile.Delay(retryMin, retryMax, image.attempts))
	image.attempts++
	image.lastError = ""
	if err == nil {
		return
	}
	if image.failures == nil {
		image.failures = map[string]int{}
	}
	image.failures[nodeID]++
	image.lastError = "the copy to node " + n.name() + " failed: " + err.Error()
}
