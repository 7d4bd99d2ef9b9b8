package volumeapi

import (
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// formerDataFor returns the data of a former home node with which a failover to a node would continue. A complete volume
// replica on that node takes precedence.
func formerDataFor(survey *volumes.Survey, g volumes.Group, nodeID string) (volumes.FormerData, bool) {
	isBusy := func(u *volumes.Use) bool { return u.Operation != nil || len(u.Conflict) > 0 }
	if nodeID == "" || !g.CopiedAt(nodeID).IsZero() || slices.ContainsFunc(g, isBusy) {
		return volumes.FormerData{}, false
	}
	return survey.Failover.FormerDataOn(g, nodeID)
}

// returnToFormerHome is FailOver for a node that has no volume replicas, but the data from when it was the home node.
func returnToFormerHome(
	ctx context.Context, c *control.Control, m api.VolumeMove, survey *volumes.Survey, g volumes.Group, data volumes.FormerData,
) (api.Started, error) {
	names := g.Names()
	for _, u := range g {
		if data.NameOf(u) != u.Name {
			names = append(names, data.NameOf(u))
		}
	}
	answers, err := inspectAll(ctx, c, names, data.NodeID)
	if err != nil {
		return api.Started{}, err
	}
	started := startFailover(survey, g, data.NodeID)
	if err := hasFormerData(g, data, started.Node, answers[data.NodeID].Volumes); err != nil {
		return api.Started{}, err
	}
	if err := refuseOtherTasks(survey, g, data.NodeID); err != nil {
		return api.Started{}, err
	}
	started.Replacements = replacements(survey, g, "its earlier data of "+data.Until.UTC().Format(timeWithZone))
	return started, updateOrRehearse(ctx, c, m.DryRun, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		g, _, err := toFailOver(c, v, survey, m)
		if err != nil {
			return nil, err
		}
		current, found := formerDataFor(survey, g, data.NodeID)
		isRenamed := func(u *volumes.Use) bool { return current.NameOf(u) != data.NameOf(u) }
		if !found || !slices.Equal(g.Names(), started.Volumes) || slices.ContainsFunc(g, isRenamed) {
			return nil, refuse("volume %s has changed meanwhile: try again", m.Names[0])
		}
		return survey.ReturnToFormerHome(g, current, started.ID, answers, c.Now().UTC()), nil
	})
}

// hasFormerData returns an error unless a former home node still has all volumes of a group. Some of them may be empty.
func hasFormerData(g volumes.Group, data volumes.FormerData, node string, found map[string]api.VolumeFacts) error {
	hasData := false
	for _, u := range g {
		name := data.NameOf(u)
		f := found[name]
		isRecreated := !f.HasData && f.Data.IsUnset()
		if !f.Exists || f.Lost != "" || isRecreated {
			return refuse("node %s no longer has the data of volume %s: \"shoal volume restore\" brings a backup back", node, name)
		}
		hasData = hasData || f.HasData
		if name == u.Name {
			continue
		}
		if err := checkReplaceable(u.Name, node, found[u.Name], ""); err != nil {
			return err
		}
		if err := checkReplaceable(name, node, f, ""); err != nil {
			return err
		}
	}
	if !hasData {
		return refuse("volume %s is empty on node %s: \"shoal volume restore\" brings a backup back", strings.Join(g.Names(), " with "), node)
	}
	return nil
}
