package pointapi

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// listTimeout is how long a list of points waits for the nodes. listRetry is the time between its attempts.
const (
	listTimeout = 5 * time.Second
	listRetry   = 250 * time.Millisecond
)

// List returns the newest point of each release of a stack and the points of one-off commands, the newest first.
// It asks the nodes, because they remove points themselves when a disk gets full.
func List(ctx context.Context, c *control.Control, stack string) ([]api.PointStatus, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return nil, err
	}
	all := []api.PointStatus{}
	points := madePoints(c.View(), stack)
	if len(points) == 0 {
		return all, nil
	}
	survey := volumes.NewSurvey(c.View())
	held := askNodes(ctx, c, points)
	for _, p := range slices.Backward(points) {
		isListed := slices.ContainsFunc(all, func(s api.PointStatus) bool { return s.Release == p.Release })
		if isListed && !belongsToCommand(survey.View(), p) || hasGivenWay(p, held) {
			continue
		}
		status := statusOf(p)
		data := dataOfPoint(survey, p)
		status.Volumes = namesOf(data.partsToRestore(p))
		status.Problem, status.Warnings = data.checkRestorable(p)
		for _, part := range p.Volumes {
			if _, hasAnswered := held[part.NodeID]; !hasAnswered && status.Problem == "" {
				status.Problem = "node " + survey.Nodes.Name(part.NodeID) + " does not answer"
			}
		}
		all = append(all, status)
	}
	return all, nil
}

// madePoints returns the points of a stack's releases whose data the nodes have read, the oldest first.
func madePoints(v *store.View, stack string) (points []*api.RestorePoint) {
	for p := range v.RestorePoints.By(store.ByStack, stack) {
		if (p.State == api.PointStoring || p.State == api.PointComplete) && releaseOf(v, p) != nil {
			points = append(points, p)
		}
	}
	slices.SortFunc(points, compareAge)
	return points
}

// askNodes returns what the nodes that answer have of the volumes of some points, by node ID.
func askNodes(ctx context.Context, c *control.Control, points []*api.RestorePoint) map[string][]api.NodePoint {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	held := map[string][]api.NodePoint{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for nodeID, job := range jobsByNode(api.VolumeJob{Kind: api.JobListPoints}, points...) {
		if !isUp(c.View(), nodeID) {
			continue
		}
		asking.Go(func() {
			// After a change of the leader, a node needs a moment to connect again.
			notify.Until(ctx, listRetry, func() bool {
				r, err := runJob(ctx, c, nodeID, job)
				if err == nil {
					mu.Lock()
					defer mu.Unlock()
					held[nodeID] = r.Points
				}
				return !errdefs.IsUnavailable(err)
			})
		})
	}
	asking.Wait()
	return held
}

// hasGivenWay reports whether a node has answered that it does not have its part of a point.
func hasGivenWay(p *api.RestorePoint, held map[string][]api.NodePoint) bool {
	return slices.ContainsFunc(p.Volumes, func(part api.PointVolume) bool {
		onNode, hasAnswered := held[part.NodeID]
		return hasAnswered && !slices.ContainsFunc(onNode, func(n api.NodePoint) bool { return n.ID == p.ID && n.Volume == part.Name })
	})
}

func statusOf(p *api.RestorePoint) api.PointStatus {
	s := api.PointStatus{ID: p.ID, Release: p.Release, LeftOut: p.LeftOut, Storing: p.State == api.PointStoring}
	for _, part := range p.Volumes {
		if s.Time.IsZero() || part.At.Before(s.Time) {
			s.Time = part.At
		}
		s.Volumes = append(s.Volumes, part.Name)
		s.Bytes += part.Bytes
		s.Paused = max(s.Paused, part.Paused)
	}
	return s
}

// checkRestorable returns the reason why a stack cannot get the data of its point now, or "". A volume that has moved
// returns to the node that has the point.
func (d stackData) checkRestorable(p *api.RestorePoint) (problem string, warnings []string) {
	s, parts := d.survey, d.partsToRestore(p)
	isInPoint := func(u *volumes.Use) bool { return slices.Contains(namesOf(parts), u.Name) }
	for _, part := range parts {
		u, node := s.Volume(part.Name), s.Nodes.Name(part.NodeID)
		switch {
		case !s.Nodes.Up(part.NodeID):
			return s.Nodes.WhyUnavailable(part.NodeID), nil
		case u == nil:
			continue
		case whyNotOwn(s, u, p.Stack) != "":
			return fmt.Sprintf("%s cannot be replaced, because %s; if that data may stay as it is, %s",
				nameOf(u), whyNotOwn(s, u, p.Stack), howToExclude(u.Name)), nil
		case u.Home == "" || u.Home == part.NodeID:
			continue
		}
		moved := fmt.Sprintf("%s has moved to node %s, and the point is on node %s", nameOf(u), s.Nodes.Name(u.Home), node)
		if n, _ := s.View().Nodes.Get(part.NodeID); n.Spec.Availability != swarm.NodeAvailabilityActive {
			return fmt.Sprintf(`%s, which takes no new tasks: run "shoal node update --availability active %s"`, moved, node), nil
		}
		if staying := slices.DeleteFunc(volumes.DataOf(u), isInPoint); len(staying) > 0 {
			return fmt.Sprintf(`%s without %s: run "shoal volume move %s %s"`, moved, nameOf(staying[0]), u.Name, node), nil
		}
		warnings = append(warnings, fmt.Sprintf("%s returns from node %s to node %s, which has the restore point", nameOf(u), s.Nodes.Name(u.Home), node))
	}
	if gaps := d.gaps(namesOf(parts)); len(gaps) > 0 {
		return describeGaps(gaps), nil
	}
	return "", warnings
}

func isUp(v *store.View, nodeID string) bool {
	n, ok := v.Nodes.Get(nodeID)
	return ok && n.Status.State == swarm.NodeStateReady
}
