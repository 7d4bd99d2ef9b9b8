package volumeapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// refuseHostPath returns an error for a host path, because shoal neither moves nor replicates one.
func refuseHostPath(u *volumes.Use) error {
	if !u.IsHostPath() {
		return nil
	}
	return refuse("%s is the host path %s, which shoal does not move or replicate: stop its services, copy the files to another node, "+
		"and run \"shoal volume update --home NODE %[1]s\"", u.Name, u.HostPath)
}

// setHostHome makes the services of a host path use the files on a node.
func setHostHome(ctx context.Context, c *control.Control, path *volumes.Use, change api.VolumeChange) error {
	home, err := findNode(c.View(), volumes.NewSurvey(c.View()), change.Home)
	if err != nil {
		return err
	}
	answers, err := inspect(ctx, c, []string{path.HostPath}, false, home)
	if err != nil {
		return err
	}
	facts := answers[home].Volumes[path.HostPath]
	if !facts.HasData && !change.Force {
		return refuse("node %s has no files in %s: copy them there first, or add --force to start without them", change.Home, path.HostPath)
	}
	return updateOrRehearse(ctx, c, change.DryRun, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := find(c, survey, path.Name)
		if err != nil {
			return nil, err
		}
		if u.Operation != nil || u.State == api.VolumeRemoving {
			return nil, checkIdle(u)
		}
		data := volumes.DataOf(u)
		if i := slices.IndexFunc(data, func(o *volumes.Use) bool { return !o.IsHostPath() }); i >= 0 && u.Home != home && survey.Nodes.Up(u.Home) {
			return nil, refuse("the services of %s also use volume %s: \"shoal volume move --all --force %[2]s %s\" takes them to that node",
				u.HostPath, data[i].Name, change.Home)
		}
		survey.Locator.SetHostHome(u, home, facts)
		return volumes.Group{u}, nil
	})
}

// confirmHostPath lets tasks start without the disk that a host path was on.
func confirmHostPath(ctx context.Context, c *control.Control, path *volumes.Use) error {
	job := api.VolumeJob{Kind: api.JobConfirmPath, Volumes: []api.JobVolume{{Name: path.Name, HostPath: path.HostPath}}}
	_, err := c.Volumes.RunVolumeJob(ctx, path.Home, job, func(uint64) {})
	return err
}

// pathsLeftByMove returns a warning for each host path with files that the services of a group would leave behind.
func pathsLeftByMove(ctx context.Context, c *control.Control, survey *volumes.Survey, g volumes.Group, to string) (out []string, err error) {
	from := g[0].Home
	for _, u := range g.HostPathsOn(from) {
		answers, err := inspect(ctx, c, []string{u.HostPath}, false, from, to)
		if err != nil {
			return nil, err
		}
		f := answers[from].Volumes[u.HostPath]
		isSame := f.Digest != "" && f.Digest == answers[to].Volumes[u.HostPath].Digest
		if f.HasData && !f.Network && !isSame {
			out = append(out, survey.Locator.DescribeLeftPath(u))
		}
	}
	return out, nil
}

// hostPathWarnings returns what a volume's status says about the host paths of its services.
func hostPathWarnings(survey *volumes.Survey, u *volumes.Use) (out []string) {
	g := volumes.GroupOf(u)
	if s := g.Settings(); s.Copies > 1 && !s.Manual && g.WhyNoFailover() != "" {
		out = append(out, g.WhyNoFailover())
	}
	if u.Left.Written {
		out = append(out, fmt.Sprintf("%s has changed on node %s, which its services have left, so they do not see these files: "+
			"merge the files on one node and run \"shoal volume update --home NODE %s\"", u.HostPath, survey.Nodes.Name(u.Left.NodeID), u.Name))
	}
	apart := slices.DeleteFunc(slices.Sorted(maps.Keys(u.Elsewhere)), func(name string) bool { return !survey.Nodes.CouldJoin(u, name) })
	for _, name := range apart {
		if u.Logs && !slices.ContainsFunc(u.Writers, func(s *api.Service) bool { return s.Spec.Name == name }) {
			out = append(out, fmt.Sprintf("service %s reads the logs in %s on another node than their writer: "+
				"move it with \"shoal service update --force %[1]s\"", name, u.HostPath))
		}
	}
	if len(apart) > 0 && !u.Logs {
		out = append(out, fmt.Sprintf("service %s uses %s on another node, and sees other files there: merge the files on one node and run "+
			"\"shoal volume update --home NODE %s\", or list the mount in the service label %s",
			strings.Join(apart, ", "), u.HostPath, u.Name, api.NoHomeLabel))
	}
	return out
}

// isAccountedFor reports whether a service needs no warning about the host path that it mounts at a target: the service
// stays with the path, the nodes share it, or the user has called it disposable.
func isAccountedFor(v *store.View, s *api.Service, target string) bool {
	return api.HasNoHome(s.Spec.Labels, target) || slices.ContainsFunc(api.DataMounts(s, &s.Spec, 1), func(m api.VolumeMount) bool {
		vol, stored := v.Volumes.One(store.ByName, m.Name)
		isLocated := stored && vol.Type == api.DataHostPath && !orchestrator.NeedsSeveralNodes(&s.Spec)
		return m.Target == target && (isLocated || m.Type == api.DataHostPath && orchestrator.RequestsHome(v, s, m))
	})
}

// describeHostPaths explains, for a dry run, where a service finds its host paths.
func describeHostPaths(v *store.View, s *api.Service) (out []string) {
	for _, m := range api.DataMounts(s, &s.Spec, 1) {
		vol, stored := v.Volumes.One(store.ByName, m.Name)
		if !stored || vol.Type != api.DataHostPath || !m.RunsOnHomeNode() || orchestrator.NeedsSeveralNodes(&s.Spec) {
			continue
		}
		text := "is on node " + control.NodeName(v, vol.Home) + ", and tasks run there"
		switch _, isElsewhere := vol.Elsewhere[s.Spec.Name]; {
		case vol.State == api.VolumeShared:
			text = "needs no home node, because it is a network file system, a socket or a device"
		case m.HoldsLogs(vol):
			text = "holds logs, so tasks can run on any node"
		case vol.Problem != "":
			text = "tasks wait: " + vol.Problem
		case isElsewhere:
			text = "this service does not see the files on node " + control.NodeName(v, vol.Home) + ", because it runs on another node"
		case vol.Home == "":
			text = "is new, and the node of its first task becomes its home node"
		}
		out = append(out, "host path "+vol.HostPath+": "+text)
	}
	return slices.Compact(out)
}

// failoverWarnings warns a service that asks for volume replicas, but also writes a host path.
func failoverWarnings(v *store.View, s *api.Service) (out []string) {
	mounts := api.DataMounts(s, &s.Spec, 1)
	replicated := slices.IndexFunc(mounts, func(m api.VolumeMount) bool {
		settings, _ := api.ReadVolumeSettings(m.Labels)
		return settings.Copies > 1 && !settings.Manual
	})
	for _, m := range mounts {
		vol, stored := v.Volumes.One(store.ByName, m.Name)
		pins := m.Type == api.DataHostPath && !m.HoldsLogs(vol) && orchestrator.RequestsHome(v, s, m)
		if replicated >= 0 && pins && (!stored || vol.State != api.VolumeShared) {
			out = append(out, fmt.Sprintf("volume %s does not fail over automatically if the host path %s is written or differs between nodes: "+
				"use a volume instead, or add the service label %s=%s if the path is disposable",
				mounts[replicated].Source, m.HostPath, api.NoHomeLabel, m.Target))
		}
	}
	return out
}
