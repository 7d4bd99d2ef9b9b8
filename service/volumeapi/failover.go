package volumeapi

import (
	"context"
	"fmt"
	"strings"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/volumes"
)

// FailOver makes the copies on another node the volumes. What was written since they were made stays on
// the old home, unused.
func FailOver(ctx context.Context, c *control.Control, m api.VolumeMove) (started api.Started, err error) {
	if len(m.Names) != 1 {
		return started, control.Invalid("name one volume: those that are used with it go along")
	}
	started.ID = api.NewID()
	err = update(ctx, c, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := find(c, survey, m.Names[0])
		if err != nil {
			return nil, err
		}
		g := volumes.GroupOf(u)
		for _, o := range g {
			if err := idle(o); err != nil && (o.Operation == nil || o.Operation.Phase != api.PhaseArriving || o.Problem == "") {
				return nil, err
			}
		}
		to := survey.BestCopy(g)
		if m.Node != "" {
			if to, err = findNode(v, survey, m.Node); err != nil {
				return nil, err
			}
		}
		switch home, _ := v.Nodes.Get(u.Home); {
		case to == "":
			return nil, refuse("no node that is up has a complete copy of volume %s; \"shoal volume restore\" brings a backup back", strings.Join(g.Names(), " with "))
		case g.CopiedAt(to).IsZero() || to == u.Home:
			return nil, refuse("node %s has no complete copy of volume %s", m.Node, strings.Join(g.Names(), " with "))
		case m.Force || u.Operation != nil:
		case survey.Up(u.Home):
			return nil, refuse("node %s, the home of volume %s, is up: \"shoal volume move\" loses nothing; if the data there is gone or damaged, --force goes back to that of its copy", survey.NodeName(u.Home), u.Name)
		case home != nil && home.HostUp:
			return nil, refuse("the host of node %s answers, so nothing is lost: start its daemon; with --force, the service goes back to the data of its copy", survey.NodeName(u.Home))
		}
		started.Volumes, started.Node, started.Warnings = g.Names(), survey.NodeName(to), nil
		if why := refusals(v, g)(to); why != "" {
			started.Warnings = []string{fmt.Sprintf("on node %s, %s", started.Node, why)}
		}
		survey.FailOver(g, to, started.ID, c.Now().UTC())
		return g, nil
	})
	return started, err
}
