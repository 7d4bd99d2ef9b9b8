package imagecopies

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// reportAfter is how long an image may have too few copies before that is reported as a problem.
const reportAfter = time.Minute

// problems returns the images that are lost, or have had too few copies for a while.
func (s *state) problems(outcomes []outcome, now time.Time) (out []api.ImageProblem) {
	for _, o := range outcomes {
		p := api.ImageProblem{Service: o.service, Earlier: o.current == nil}
		subject := "image " + o.name
		if p.Earlier {
			subject = "the earlier image " + o.name + ", which a rollback needs,"
		}
		switch {
		case o.lost && o.surveyed:
			p.Text = subject + " is in no registry, and no available node has it"
			p.Remedy = "bring back a node that has the image, or build it again and deploy the service"
			if holders := s.holdersWithoutEngine(o.need); len(holders) > 0 {
				p.Text = fmt.Sprintf("%s is only on %s, where the Docker engine does not respond", subject, listNodes(holders))
				p.Remedy = `restart the Docker engine there ("systemctl restart docker")`
			}
		case len(o.candidates) > 0 && now.Sub(s.images[o.key].shortSince) >= reportAfter:
			p.Text = fmt.Sprintf("%s is in no registry, and only on %s: %s", subject, listNodes(o.holders), s.whyNotCopied(o))
			p.Remedy = "make a second node available for a copy of the image, or push the image to a registry and deploy it from there"
		default:
			continue
		}
		out = append(out, p)
	}
	return out
}

// soleHolders returns, by service ID, the node whose loss would leave the service without its current image.
func soleHolders(outcomes []outcome) map[string]string {
	holders := map[string]string{}
	for _, o := range outcomes {
		if o.current != nil && len(o.holders) == 1 {
			holders[o.current.ServiceID] = o.holders[0].ID
		}
	}
	return holders
}

// holdersWithoutEngine returns the nodes that had an image when their engines last responded, sorted by ID.
func (s *state) holdersWithoutEngine(wanted need) (holders []*nodeState) {
	for _, id := range slices.Sorted(maps.Keys(s.nodes)) {
		if n := s.nodes[id]; n.NoEngine && slices.ContainsFunc(wanted.ids, n.has) {
			holders = append(holders, n)
		}
	}
	return holders
}

// maxListed is the maximum number of nodes that a message lists by name.
const maxListed = 3

func listNodes(nodes []*nodeState) string {
	var names []string
	for _, n := range nodes[:min(len(nodes), maxListed)] {
		names = append(names, n.name())
	}
	switch {
	case len(nodes) == 1:
		return "node " + names[0]
	case len(nodes) > maxListed:
		return fmt.Sprintf("nodes %s and %d more", strings.Join(names, ", "), len(nodes)-maxListed)
	}
	return "nodes " + strings.Join(names, ", ")
}

func (s *state) whyNotCopied(o outcome) string {
	if n := s.nodes[s.targetOf(o.key)]; n != nil {
		return "node " + n.name() + " is getting a copy"
	}
	if slices.ContainsFunc(o.candidates, func(n candidate) bool { return n.obstacle == "" }) {
		if failure := s.images[o.key].lastError; failure != "" {
			return failure
		}
		return "other images are copied first"
	}
	var reasons []string
	for _, n := range o.candidates[:min(len(o.candidates), maxListed)] {
		reasons = append(reasons, "node "+n.name()+" "+n.obstacle)
	}
	return strings.Join(reasons, ", ")
}

// Notes returns the problems with a service's images, for the output of "shoal explain".
func Notes(c *control.Control, s *api.Service) (notes []string) {
	if c.ImageProblems == nil {
		return nil
	}
	for _, p := range c.ImageProblems() {
		switch {
		case p.Service != s.Spec.Name:
		case p.Earlier:
			notes = append(notes, p.Text)
		default:
			notes = append(notes, p.Text+"; "+p.Remedy)
		}
	}
	return notes
}

// gitStackOf returns the git stack that needs an image for a current revision. It returns nil if the image is
// needed only for a rollback or the stack does not deploy from git.
func gitStackOf(v *store.View, n need) *api.GitStack {
	if n.current == nil {
		return nil
	}
	s, ok := v.Services.Get(n.current.ServiceID)
	if !ok {
		return nil
	}
	g, _ := v.GitStacks.One(store.ByName, s.Spec.Labels[api.StackLabel])
	return g
}

// observeDeployments queries all nodes for a lost image again after a deployment of its stack has finished. A
// cached build produces the same image ID, so the service may have its image back without getting a new
// revision.
func (s *state) observeDeployments(v *store.View, needs []need, now time.Time) {
	for _, n := range needs {
		g, image := gitStackOf(v, n), s.images[n.key]
		if g == nil || g.Last == nil || !g.Last.EndedAt.After(image.deployed) {
			continue
		}
		image.deployed = g.Last.EndedAt
		if !image.shortSince.IsZero() {
			s.survey(image, now)
		}
	}
}

// lostImages returns the new LostImages value of each git stack whose stored value is out of date, keyed by stack ID.
func (s *state) lostImages(v *store.View, outcomes []outcome) map[string][]api.LostImage {
	lost := map[string][]api.LostImage{}
	for _, o := range outcomes {
		g := gitStackOf(v, o.need)
		if g == nil || !o.lost || isFinishedJob(v, o.current.ServiceID) {
			continue
		}
		entry := api.LostImage{ServiceID: o.current.ServiceID, Revision: o.current.ID}
		if o.surveyed {
			entry.Rebuild = o.runnable && api.IsBuilt(o.name) && s.mayRebuild(v, o.current)
			lost[g.ID] = append(lost[g.ID], entry)
			continue
		}
		for _, stored := range g.LostImages { // Keep the stored entry until the nodes have responded.
			if stored.Revision == entry.Revision {
				lost[g.ID] = append(lost[g.ID], stored)
			}
		}
	}
	changed := map[string][]api.LostImage{}
	for g := range v.GitStacks.All() {
		if !slices.Equal(g.LostImages, lost[g.ID]) {
			changed[g.ID] = lost[g.ID]
		}
	}
	return changed
}

// isFinishedJob reports whether a service is a job without a schedule that has no tasks left to run. Its
// stack works without the job's image, and rebuilding the image would run the job again.
func isFinishedJob(v *store.View, serviceID string) bool {
	s, ok := v.Services.Get(serviceID)
	if !ok || !api.Job(s.Spec.Mode) || orchestrator.Scheduled(&s.Spec) {
		return false
	}
	for t := range v.Tasks.By(store.ByService, serviceID) {
		if t.OneOff == nil && api.Before(t.DesiredState, swarm.TaskStateShutdown) && !api.Terminal(t.Status.State) {
			return false
		}
	}
	return true
}

// mayRebuild reports whether rebuilding a service's image is safe. A rebuild replaces all tasks of the
// service, so it is not done while a task may still be running on an unavailable node, unless another task is
// already waiting for the image.
func (s *state) mayRebuild(v *store.View, r *api.Revision) bool {
	mayBeRunning := false
	for t := range v.Tasks.By(store.ByService, r.ServiceID) {
		n := s.nodes[t.NodeID]
		switch {
		case n == nil || t.OneOff != nil:
		case !n.isAvailable():
			mayBeRunning = mayBeRunning || scheduler.Wanted(t) && !api.Terminal(t.Status.State)
		case t.Revision != r.ID:
		case t.Status.State == swarm.TaskStateRejected, scheduler.Wanted(t) && api.Before(t.Status.State, swarm.TaskStateReady):
			return true
		}
	}
	return !mayBeRunning
}
