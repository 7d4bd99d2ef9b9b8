package volumeapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Move begins to move volumes to another node, with the services that mount them.
func Move(ctx context.Context, c *control.Control, m api.VolumeMove) (api.Started, error) {
	if m.DryRun {
		return api.Started{}, noDryRun("a move")
	}
	planned, err := planMove(ctx, c, m)
	if err != nil {
		return api.Started{}, err
	}
	started, from, to := planned.started, planned.from, planned.to
	return started, update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		g, err := toMove(c, survey, m)
		if err == nil && (g[0].Home != from || !slices.Equal(g.Names(), started.Volumes)) {
			err = refuse("volume %s has changed meanwhile: try again", g[0].Name)
		}
		if err == nil {
			g.Begin(api.VolumeOperation{ID: started.ID, Kind: api.OperationMove, From: from, To: to, Limit: m.Limit}, c.Now())
		}
		return g, err
	})
}

// CheckMove returns the error with which Move would refuse a request now.
func CheckMove(ctx context.Context, c *control.Control, m api.VolumeMove) error {
	_, err := planMove(ctx, c, m)
	return err
}

// plannedMove is a move that has passed all checks. from and to are node IDs.
type plannedMove struct {
	started  api.Started
	from, to string
}

func planMove(ctx context.Context, c *control.Control, m api.VolumeMove) (plannedMove, error) {
	v := c.View()
	survey := volumes.NewSurvey(v)
	g, err := toMove(c, survey, m)
	if err != nil {
		return plannedMove{}, err
	}
	from, to := g[0].Home, ""
	if !survey.Nodes.Up(from) {
		return plannedMove{}, refuse("volume %s cannot move: %s; %s", g[0].Name, survey.Nodes.WhyUnavailable(from), survey.Failover.Remedy(g))
	}
	if m.Node == "" {
		survey.Placer = survey.Placer.With(measureRoom(ctx, c, survey, g))
	}
	if to, err = nextHome(v, survey, g, m.Node); err != nil {
		return plannedMove{}, err
	}
	if err := refuseOtherTasks(survey, g, from, to); err != nil {
		return plannedMove{}, err
	}
	lost, err := pathsLeftByMove(ctx, c, survey, g, to)
	if err != nil {
		return plannedMove{}, err
	}
	for _, s := range g.Users() {
		lost = append(lost, imageVolumeWarnings(v, s)...)
	}
	if len(lost) > 0 && !m.Force {
		return plannedMove{}, refuse("moving volume %s would lose data: %s. "+
			"\"shoal volume move --force\" moves the volume without that data", g[0].Name, lost[0])
	}
	if err := mayMove(ctx, c, survey, g, to); err != nil {
		return plannedMove{}, err
	}
	started := api.Started{ID: api.NewID(), Volumes: g.Names(), Node: survey.Nodes.Name(to)}
	started.Warnings = slices.Concat(lost, leftByMove(v, g, survey.Nodes.Name(from)), backupWarningsForMove(survey, g, to))
	return plannedMove{started: started, from: from, to: to}, nil
}

// toMove returns the volumes that a move request affects. It returns an error if the move would include
// volumes or services that the user may not expect, unless the request has --all.
func toMove(c *control.Control, survey *volumes.Survey, m api.VolumeMove) (volumes.Group, error) {
	if len(m.Names) == 0 {
		return nil, control.Invalid("no volume is named")
	}
	u, err := find(c, survey, m.Names[0])
	if err != nil {
		return nil, err
	}
	if err := refuseHostPath(u); err != nil {
		return nil, err
	}
	g := volumes.GroupOf(u)
	for _, name := range m.Names[1:] {
		if _, err := find(c, survey, name); err != nil {
			return nil, err
		}
		if !slices.Contains(g.Names(), name) {
			return nil, control.Invalid("volumes %s and %s are not used together on one node: name one at a time", u.Name, name)
		}
	}
	// Volumes that no service uses do not have to stay on the same node, so they move only if the request names them.
	g = slices.DeleteFunc(g, func(o *volumes.Use) bool { return len(o.Users) == 0 && !slices.Contains(m.Names, o.Name) })
	for _, o := range g {
		if err := checkIdle(o); err != nil {
			return nil, err
		}
		switch {
		case o.Home == "":
			return nil, refuse("volume %s has no data yet: the node of its first task becomes its home node", o.Name)
		case m.All:
		case !slices.Contains(m.Names, o.Name):
			return nil, refuse("service %s also mounts volume %s, and needs both on one node: name it, too, or add --all", strings.Join(names(o.Users), ", "), o.Name)
		case len(o.Writers) > 1:
			return nil, refuse(
				"volume %s is written by the services %s: all of them must stop and move, which --all does",
				o.Name,
				strings.Join(names(o.Writers), " and "),
			)
		}
	}
	return g, nil
}

// measureRoom asks all nodes for the size of a group and for their free space.
func measureRoom(ctx context.Context, c *control.Control, survey *volumes.Survey, g volumes.Group) volumes.Room {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return survey.Placer.RoomFor(g, c.Volumes.InspectVolumes(ctx, g.Names(), true))
}

// nextHome chooses the new home node for a group of volumes: the node that the user named, or else the best
// candidate. The services that use the volumes must be able to run on that node.
func nextHome(v *store.View, survey *volumes.Survey, g volumes.Group, ref string) (string, error) {
	if ref != "" {
		id, err := findNode(v, survey, ref)
		if err != nil {
			return "", err
		}
		if id == g[0].Home {
			return "", refuse("volume %s is already on node %s", g[0].Name, survey.Nodes.Name(id))
		}
		if why := survey.Placer.Refusals(g)(id); why != "" {
			return "", refuse("on node %s, %s", survey.Nodes.Name(id), why)
		}
		return id, nil
	}
	id, why := survey.Placer.NextHome(g)
	if id == "" {
		return "", refuse("no node can take volume %s: %s", g[0].Name, why)
	}
	return id, nil
}

// refuseOtherTasks returns an error if a task on one of the nodes mounts one of the volumes but is not pinned
// to the volume's home node, such as a task of a global service. A volume operation does not stop such a
// task, so the data could not be replaced.
func refuseOtherTasks(survey *volumes.Survey, g volumes.Group, nodeIDs ...string) error {
	v := survey.View() // A newer view can have tasks that the survey does not know.
	for _, nodeID := range nodeIDs {
		for t := range v.Tasks.By(store.ByNode, nodeID) {
			r, ok := v.Revisions.Get(t.Revision)
			if !ok || !scheduler.Wanted(t) || api.Terminal(t.Status.State) {
				continue
			}
			for _, m := range append(api.VolumeMounts(t.ServiceID, &r.Spec, t.Slot), api.ProjectFileMounts(&r.Spec)...) {
				i := slices.IndexFunc(g, func(u *volumes.Use) bool { return u.Name == m.Name })
				if i < 0 || slices.Contains(g[i].Tasks, t) {
					continue
				}
				why := cmp.Or(m.Homeless, "its mount has the label "+api.HomeLabel+"=false")
				if m.Type == api.DataProjectFiles {
					why = "it uses each node's own project files"
				}
				return refuse("volume %s is in use by service %s on node %s, which does not follow the volume because %s: "+
					"run \"shoal service stop %[2]s\" first, and start it again afterwards",
					m.Name, r.Spec.Name, survey.Nodes.Name(nodeID), why)
			}
		}
	}
	return nil
}

// mayMove queries the source and destination nodes, and returns an error if moving the volumes would fail or
// lose data.
func mayMove(ctx context.Context, c *control.Control, survey *volumes.Survey, g volumes.Group, to string) error {
	from := g[0].Home
	answers, err := inspect(ctx, c, g.Names(), true, from, to)
	if err != nil {
		return err
	}
	source, target := answers[from], answers[to]
	if source.Owners != target.Owners {
		return refuse(
			"the Docker engines of nodes %s and %s map users differently (userns-remap), so the files would get the wrong owners",
			survey.Nodes.Name(from),
			survey.Nodes.Name(to),
		)
	}
	for _, u := range g {
		here, there := source.Volumes[u.Name], target.Volumes[u.Name]
		wasHome := slices.ContainsFunc(u.Former, func(h api.FormerHome) bool { return h.NodeID == to && h.Aside == "" })
		switch {
		case survey.Locator.LossAtHome(u, here) != "" && (here.Exists || here.Lost != ""):
			return refuse("%s", survey.Failover.DescribeLoss(u, survey.Locator.LossAtHome(u, here)))
		case !u.Created && !here.HasData:
			return refuse("volume %s has no data yet, so there is nothing to move: \"shoal volume update --force --home %s %[1]s\" gives it another home",
				u.Name, survey.Nodes.Name(to))
		case !here.Exists || !u.Created:
			return refuse("node %s does not have volume %s, so there is nothing to move", survey.Nodes.Name(from), u.Name)
		case len(here.Others) > 0:
			return refuse("volume %s is in use by container %s on node %s, which would not move with it: stop it first",
				u.Name, here.Others[0], survey.Nodes.Name(from))
		case len(there.Others) > 0:
			return refuse("container %s on node %s uses its own volume named %s: stop the container first", there.Others[0], survey.Nodes.Name(to), u.Name)
		case there.Mounted:
			return refuse(isOnDisk+"unmount the disk, or choose another node", u.Name, survey.Nodes.Name(to))
		case there.HasData && !wasHome && u.Type == api.DataProjectFiles:
			return refuse("containers have also written to the files of volume %s on node %s: "+
				"first choose the files to keep with \"shoal volume update --home NODE %[1]s\"", u.Name, survey.Nodes.Name(to))
		case there.HasData && !wasHome:
			return refuse("node %s already has a volume %s, and it is not empty: "+
				"check its contents on that node, and remove it with \"docker volume rm %[2]s\"", survey.Nodes.Name(to), u.Name)
		}
	}
	if why := survey.Placer.RoomFor(g, answers).Refusal(to); why != "" {
		return refuse("%s", why)
	}
	return nil
}
