package imagecopies

import (
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// checkEvery is how often the nodes that the leader relies on for an image are asked whether they still have it.
	checkEvery = 30 * time.Second
	// meteredCheckEvery replaces checkEvery for nodes on metered connections.
	meteredCheckEvery = 6 * time.Hour
	// maxSearchEvery is the upper limit of the growing interval at which all nodes are queried for an image
	// that has too few copies.
	maxSearchEvery = 5 * time.Minute
	// askAgainAfter is the delay before a node that did not respond is queried again during the grace period.
	askAgainAfter = 2 * time.Second
)

// planQueries returns the image queries to send now, keyed by node ID. outcomes is the replication status
// from before these queries.
func (s *state) planQueries(v *store.View, outcomes []outcome, now time.Time) map[string]api.ImageQuestion {
	keepers, withTask := map[string]bool{}, map[string]bool{}
	var searchEvery time.Duration // 0 if every image has enough copies
	var lastSurvey uint64
	for _, o := range outcomes {
		image := s.images[o.key]
		lastSurvey = max(lastSurvey, image.surveyRound)
		for _, n := range o.keepers {
			keepers[n.ID] = true
		}
		if !o.isShort() {
			continue
		}
		maps.Copy(withTask, nodesWithTasks(v, o.need))
		every := min(max(now.Sub(image.shortSince)/4, checkEvery), maxSearchEvery)
		if searchEvery == 0 || every < searchEvery {
			searchEvery = every
		}
	}
	toKeep := imagesToKeep(outcomes)
	questions := map[string]api.ImageQuestion{}
	for id, n := range s.nodes {
		age := now.Sub(n.askedAt)
		due := false
		switch {
		case !isReady(n.Node):
		case !n.isAvailable():
			due = age >= checkEvery || age >= askAgainAfter && n.counts(now) || n.askedAt.Before(n.UpdatedAt) && age >= askAgainAfter
		case n.answered < lastSurvey, n.askedAt.IsZero(), n.isUntold(toKeep[id]), n.isStoring():
			due = true
		case n.Metered():
			mayHaveArrived := withTask[id] && !keepers[id] && age >= checkEvery
			due = mayHaveArrived || keepers[id] && age >= meteredCheckEvery
		default:
			due = (keepers[id] || withTask[id]) && age >= checkEvery || searchEvery > 0 && age >= searchEvery
		}
		if due {
			q := s.queryFor(n, outcomes)
			q.Keep, n.keeps = toKeep[id], toKeep[id]
			questions[id] = q
		}
	}
	return questions
}

// imagesToKeep returns, by node ID, the images that keepers have in their engines, but not yet in their content stores.
func imagesToKeep(outcomes []outcome) map[string][]string {
	toKeep := map[string][]string{}
	for _, o := range outcomes {
		for _, n := range o.keepers {
			for _, id := range o.ids {
				isDue := o.surveyed && n.has(id) && !n.inventory.Held[id].Stored
				if isDue && !slices.Contains(toKeep[n.ID], id) {
					toKeep[n.ID] = append(toKeep[n.ID], id)
				}
			}
		}
	}
	return toKeep
}

// isUntold reports whether the node has yet to be asked to keep one of the images.
func (n *nodeState) isUntold(toKeep []string) bool {
	return n.isAvailable() && slices.ContainsFunc(toKeep, func(id string) bool { return !slices.Contains(n.keeps, id) })
}

// isStoring reports whether the node is still copying images into its content store. A deployment waits for that.
func (n *nodeState) isStoring() bool { return n.inventory.Storing && n.isAvailable() && !n.Metered() }

// queryFor builds the query for one node. It covers the images that the node had, the images that all
// nodes are being queried for, and the images with too few copies.
func (s *state) queryFor(n *nodeState, outcomes []outcome) (q api.ImageQuestion) {
	for _, o := range outcomes {
		image := s.images[o.key]
		open := n.answered < image.surveyRound || !image.shortSince.IsZero()
		if open || slices.ContainsFunc(o.ids, n.has) {
			q.IDs = append(q.IDs, o.ids...)
		}
		q.Store = q.Store || open
	}
	q.Store = q.Store || n.inventory.Store == nil
	slices.Sort(q.IDs)
	q.IDs = slices.Compact(q.IDs)
	return q
}

// nextPass returns the delay until the next pass is due, assuming that nothing changes in the store.
func (s *state) nextPass(outcomes []outcome, now time.Time) time.Duration {
	for id, toKeep := range imagesToKeep(outcomes) {
		if n := s.nodes[id]; n.isUntold(toKeep) || n.isStoring() {
			return minPause
		}
	}
	for _, n := range s.nodes {
		if !n.isAvailable() && (n.counts(now) || isReady(n.Node) && n.askedAt.Before(n.UpdatedAt)) {
			return askAgainAfter
		}
	}
	wait := checkEvery / 3
	for _, o := range outcomes {
		if !o.surveyed {
			return minPause
		}
		if until := s.images[o.key].retryAt.Sub(now); until > 0 {
			wait = min(wait, until)
		}
	}
	return wait
}
