package serviceapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// movesPerWrite is the number of tasks that one transaction marks for moving to another node. The number can
// be high because task objects are small.
const movesPerWrite = 500

// Rebalance moves tasks of the named services, or of all, to the nodes that the
// scheduler would choose for them. With dryRun it only returns the moves.
func Rebalance(ctx context.Context, c *control.Control, refs []string, dryRun bool) (api.Rebalance, error) {
	v := c.View()
	var services []*api.Service
	for _, ref := range refs {
		s, err := control.FindService(v, ref)
		if err != nil {
			return api.Rebalance{}, err
		}
		services = append(services, s)
	}
	if len(refs) == 0 {
		services = slices.Collect(v.Services.All())
	}
	slices.SortFunc(services, func(a, b *api.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	services = slices.Compact(services)

	out := api.Rebalance{Moves: []api.Move{}}
	for _, s := range services {
		if !orchestrator.Movable(s) && (len(refs) > 0 || s.Spec.Mode.Replicated != nil) {
			out.Notes = append(out.Notes, s.Spec.Name+" is not rebalanced: "+whyNotMovable(s))
		}
	}
	moves := orchestrator.Balance(v, services)
	for _, m := range moves {
		out.Moves = append(out.Moves, dockerMove(v, m.Task, m.To))
	}
	if dryRun {
		return out, nil
	}
	for part := range slices.Chunk(moves, movesPerWrite) {
		if err := c.Update(ctx, func(tx *store.Tx) error {
			for _, m := range part {
				t, ok := tx.Tasks.Get(m.Task.ID)
				if !ok || t.DesiredState != swarm.TaskStateRunning || t.Leave {
					continue // the task was stopped or marked for moving in the meantime
				}
				t = api.Clone(t)
				t.Leave = true
				if err := tx.Put(t); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			return out, err
		}
	}
	return out, nil
}

// Moving returns the tasks that rebalancing has marked but that have not moved yet. Their target nodes are
// not known yet.
func Moving(c *control.Control) api.Rebalance {
	v := c.Visible()
	out := api.Rebalance{Moves: []api.Move{}}
	for t := range v.Tasks.All() {
		if t.Leave && t.DesiredState == swarm.TaskStateRunning && !api.Terminal(t.Status.State) {
			out.Moves = append(out.Moves, dockerMove(v, t, ""))
		}
	}
	return out
}

func dockerMove(v *store.View, t *api.Task, to string) api.Move {
	host := func(id string) string {
		if n, ok := v.Nodes.Get(id); ok {
			return n.Description.Hostname
		}
		return id
	}
	m := api.Move{Task: t.ID, Name: strings.TrimSuffix(control.TaskName(v, t), "."+t.ID), From: host(t.NodeID)}
	if to != "" {
		m.To = host(to)
	}
	return m
}

func whyNotMovable(s *api.Service) string {
	switch {
	case s.Settings().Stopped:
		return "it is stopped"
	case s.Spec.Mode.Replicated == nil:
		return "only replicated services are rebalanced, and this service is " + modeNames(s.Spec.Mode)[0]
	case s.Rollout().Begun():
		return fmt.Sprintf("its update is %s", strings.ReplaceAll(string(s.Rollout().UpdateState()), "_", " "))
	}
	return "another operation is in progress"
}
