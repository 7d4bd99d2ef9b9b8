package volumeapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// FailOver promotes the volume replicas on another node. Data written after the last replication stays on the
// old home node and is not used.
func FailOver(ctx context.Context, c *control.Control, m api.VolumeMove) (started api.Started, err error) {
	if len(m.Names) != 1 {
		return started, control.Invalid("name exactly one volume: volumes that are used together with it are failed over too")
	}
	v := c.View()
	survey := volumes.NewSurvey(v)
	g, to, err := toFailOver(c, v, survey, m)
	if err != nil {
		return started, err
	}
	if data, isFormer := formerDataFor(survey, g, to); isFormer {
		return returnToFormerHome(ctx, c, m, survey, g, data)
	}
	answers, err := inspectAll(ctx, c, g.Names(), to)
	if err != nil {
		return started, err
	}
	if err := hasReplicas(v, answers, g, to); err != nil {
		return started, err
	}
	if err := refuseOtherTasks(survey, g, to); err != nil {
		return started, err
	}
	started = startFailover(survey, g, to)
	replica := "the volume replica"
	if !g.Settings().HA { // The record of continuous replication lags behind the replica.
		replica += " of " + g.CopiedAt(to).UTC().Format(timeWithZone)
	}
	started.Replacements = replacements(survey, g, replica)
	return started, updateOrRehearse(ctx, c, m.DryRun, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		m.Node = to
		g, _, err := toFailOver(c, v, survey, m)
		if err != nil {
			return nil, err
		}
		if !slices.Equal(g.Names(), started.Volumes) {
			return nil, refuse("volume %s has changed meanwhile: try again", m.Names[0])
		}
		replicas := map[string]*api.ReplicaFacts{}
		for name, f := range answers[to].Volumes {
			replicas[name] = f.Replica
		}
		survey.Failover.RecordLastTransfer(g, to, replicas, c.Now())
		survey.Failover.Begin(g, to, started.ID, answers, c.Now().UTC())
		return g, nil
	})
}

// startFailover returns the response to the request for a failover to a node, with its warnings.
func startFailover(survey *volumes.Survey, g volumes.Group, to string) api.Started {
	started := api.Started{ID: api.NewID(), Volumes: g.Names(), Node: control.NodeName(survey.View(), to)}
	if why := survey.Placer.RecoveryRefusals(g)(to); why != "" {
		started.Warnings = []string{fmt.Sprintf("on node %s, %s", started.Node, why)}
	}
	if home, _ := survey.View().Nodes.Get(g[0].Home); home.ServesWithoutEngine() {
		started.Warnings = append(started.Warnings, fmt.Sprintf("tasks on node %s still run without their Docker engine: "+
			"the volume replica does not have what they have written since the engine stopped responding", survey.Nodes.Name(home.ID)))
	}
	return started
}

// replacements says for each volume of a group that other data replaces it.
func replacements(survey *volumes.Survey, g volumes.Group, with string) (all []api.VolumeReplacement) {
	for _, u := range g {
		replacement := api.VolumeReplacement{Volume: u.Name, With: with}
		if u.Home != "" && u.Lost == "" {
			replacement.OldNode = unlessRemoved(survey, u, survey.Nodes.Name(u.Home))
		}
		all = append(all, replacement)
	}
	return all
}

// toFailOver returns the volumes that a failover request affects, and the node with whose data they will continue. That
// node has volume replicas, or is a former home node that the request names.
func toFailOver(c *control.Control, v *store.View, survey *volumes.Survey, m api.VolumeMove) (g volumes.Group, to string, err error) {
	u, err := find(c, survey, m.Names[0])
	if err != nil {
		return nil, "", err
	}
	if err := refuseHostPath(u); err != nil {
		return nil, "", err
	}
	g = volumes.GroupOf(u)
	for _, o := range g {
		stuck := o.Operation != nil && o.Operation.Phase == api.PhaseArriving && o.Problem != ""
		undecided := o.Operation == nil && len(o.Conflict) > 0
		if err := checkIdle(o); err != nil && !stuck && !undecided {
			return nil, "", err
		}
	}
	to = survey.Failover.BestCopy(g)
	if m.Node != "" {
		if to, err = findNode(v, survey, m.Node); err != nil {
			return nil, "", err
		}
	}
	earlier, isFormer := formerDataFor(survey, g, to)
	best := survey.Failover.BestCopy(g)
	former, hasFormer := survey.Failover.FormerDataOn(g, "")
	switch home, _ := v.Nodes.Get(u.Home); {
	case to == "" && hasFormer:
		err = refuse("no node that is up has a complete copy of volume %s; \"shoal volume failover %s %s\" continues with the earlier data "+
			"on that node, and loses the writes since %s",
			strings.Join(g.Names(), " with "), u.Name, survey.Nodes.Name(former.NodeID), former.Until.UTC().Format(timeWithZone))
	case to == "":
		err = refuse("no node that is up has a complete copy of volume %s; \"shoal volume restore\" brings a backup back", strings.Join(g.Names(), " with "))
	case g.CopiedAt(to).IsZero() && !isFormer || to == u.Home && !g.MayUseReplicaAtHome():
		err = refuse("node %s has no complete copy of volume %s", survey.Nodes.Name(to), strings.Join(g.Names(), " with "))
	case g.IsSuperseded(to) && !m.Force:
		err = refuse("the volume replica on node %s still has the data from before volume %s was restored or replaced: "+
			"repeat the restore, or go back to that data with --force", survey.Nodes.Name(to), u.Name)
	case isFormer && g.CopiedAt(best).After(earlier.Until) && !m.Force:
		err = refuse("node %s has only the data until %s, and node %s has a newer volume replica: "+
			"name that node, or go back to the earlier data with --force",
			survey.Nodes.Name(to), earlier.Until.UTC().Format(timeWithZone), survey.Nodes.Name(best))
	case m.Force || u.Operation != nil || len(u.Conflict) > 0:
	case survey.Nodes.Up(u.Home) && home.NoEngine:
		err = refuse("the Docker engine of node %s has just stopped responding, and the node may still send its last writes: "+
			"start the engine, or try again when \"shoal node ls\" shows the node as down", survey.Nodes.Name(u.Home))
	case survey.Nodes.Up(u.Home):
		err = refuse("node %s, the home of volume %s, is up: \"shoal volume move\" loses nothing; "+
			"if the data there is gone or damaged, --force promotes the volume replica", survey.Nodes.Name(u.Home), u.Name)
	case home != nil && home.HostUp && !survey.Failover.HasAllWrites(g, to):
		err = refuse("the host of node %s is reachable, so no data is lost: start its daemon; "+
			"with --force, the service goes back to the data of the volume replica", survey.Nodes.Name(u.Home))
	}
	return g, to, err
}

// hasReplicas returns an error if a node does not have the volume replicas that the cluster state lists for
// it, or cannot promote them.
func hasReplicas(v *store.View, answers api.VolumeAnswers, g volumes.Group, nodeID string) error {
	for _, u := range g {
		if answers[nodeID].Volumes[u.Name].Mounted {
			return refuse(isOnDisk+"unmount the disk, or name another node", u.Name, control.NodeName(v, nodeID))
		}
		if r := answers[nodeID].Volumes[u.Name].Replica; r == nil || !r.Complete {
			return refuse("the replica of volume %s on node %s was removed or damaged: "+
				"name another node, or use \"shoal volume restore\"", u.Name, control.NodeName(v, nodeID))
		}
	}
	return nil
}

// unlessRemoved returns the name of the node with a volume's old data, or "" if that is a home node that was removed from
// the cluster. Such a node sets no data aside.
func unlessRemoved(survey *volumes.Survey, u *volumes.Use, node string) string {
	if _, exists := survey.View().Nodes.Get(u.Home); !exists && node == survey.Nodes.Name(u.Home) {
		return ""
	}
	return node
}
