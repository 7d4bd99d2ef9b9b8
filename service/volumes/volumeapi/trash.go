package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Trash returns the deleted volume data in the trash of all nodes that respond, oldest first.
func Trash(ctx context.Context, c *control.Control) []api.TrashEntry {
	return trashIn(c.View(), askInventories(ctx, c))
}

func askInventories(ctx context.Context, c *control.Control) api.VolumeAnswers {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return c.Volumes.InspectVolumes(ctx, nil, false)
}

func trashIn(v *store.View, inventories api.VolumeAnswers) []api.TrashEntry {
	all := []api.TrashEntry{}
	for nodeID, found := range inventories {
		for _, entry := range found.Trash {
			entry.NodeID, entry.Node = nodeID, control.NodeName(v, nodeID)
			all = append(all, entry)
		}
	}
	slices.SortFunc(all, compareEntries)
	return all
}

func compareEntries(a, b api.TrashEntry) int {
	return cmp.Or(a.DeletedAt.Compare(b.DeletedAt), strings.Compare(a.Name, b.Name), strings.Compare(a.Node, b.Node))
}

func notInTrash(name string) error {
	return errdefs.ErrNotFound.WithMessage(name + ` is not in the trash of any node that is up: "shoal volume ls --trash --all" lists the trash`)
}

func findInTrash(ctx context.Context, c *control.Control, name string) (api.TrashEntry, error) {
	var ofVolume []string
	for _, entry := range Trash(ctx, c) {
		if entry.Name == name {
			return entry, nil
		}
		if entry.Volume == name {
			ofVolume = append(ofVolume, entry.Name)
		}
	}
	if len(ofVolume) == 0 {
		return api.TrashEntry{}, notInTrash(name)
	}
	text := fmt.Sprintf("%s is the name of a volume: use the name of its data in the trash, such as %s", name, ofVolume[len(ofVolume)-1])
	return api.TrashEntry{}, errdefs.ErrNotFound.WithMessage(text)
}

// findDeleted looks up deleted volume data by name. The data is either in the trash, or was kept under
// another name when it was replaced.
func findDeleted(ctx context.Context, c *control.Control, name string) (api.TrashEntry, error) {
	survey := volumes.NewSurvey(c.View())
	var aside []api.TrashEntry
	for _, u := range survey.Volumes {
		for _, h := range u.Former {
			if h.Aside == name && name != "" {
				aside = append(aside, api.TrashEntry{
					Name:      name,
					Volume:    u.Name,
					NodeID:    h.NodeID,
					Node:      survey.Nodes.Name(h.NodeID),
					DeletedAt: h.Until,
					Hostnames: u.HostnamesOf(h),
				})
			}
		}
	}
	if len(aside) == 0 && isSetAside(c.View(), name) { // The volume was removed.
		var err error
		if aside, err = findSetAside(ctx, c, name); err != nil {
			return api.TrashEntry{}, err
		}
	}
	if len(aside) == 0 {
		return findInTrash(ctx, c, name)
	}
	for _, entry := range aside {
		if !survey.Nodes.Up(entry.NodeID) {
			return entry, refuse("%s", survey.Nodes.WhyUnavailable(entry.NodeID))
		}
		answers, err := inspect(ctx, c, []string{name}, false, entry.NodeID)
		if err != nil || answers[entry.NodeID].Volumes[name].HasData {
			return entry, err
		}
	}
	return api.TrashEntry{}, refuse("node %s no longer has data in volume %s", aside[0].Node, name)
}

// RemoveFromTrash permanently deletes volume data that is in the trash or was set aside.
func RemoveFromTrash(ctx context.Context, c *control.Control, name string) error {
	if isSetAside(c.View(), name) {
		return removeSetAside(ctx, c, name, false)
	}
	entry, err := findInTrash(ctx, c, name)
	if err != nil {
		return err
	}
	return purge(ctx, c, entry)
}

func purge(ctx context.Context, c *control.Control, entry api.TrashEntry) error {
	job := api.VolumeJob{Kind: api.JobDelete, Volumes: []api.JobVolume{{Name: entry.Name}}, Purge: true}
	if _, err := c.Volumes.RunVolumeJob(ctx, entry.NodeID, job, func(uint64) {}); err != nil {
		return refuse("%v", err)
	}
	return nil
}

// Undelete starts restoring a volume from data that is in the trash or was kept under another name. The node
// with that data becomes the volume's home node. Any current data of the volume is kept under another name.
func Undelete(ctx context.Context, c *control.Control, name string, r api.Undelete) (api.Started, error) {
	entry, err := findDeleted(ctx, c, name)
	if err != nil {
		return api.Started{}, err
	}
	to := cmp.Or(r.To, entry.Volume)
	oldNode, err := mayUndelete(ctx, c, entry, to, r.Force)
	if err != nil {
		return api.Started{}, err
	}
	started := api.Started{ID: api.NewID(), Volumes: []string{to}, Node: entry.Node}
	started.Replacements = []api.VolumeReplacement{{Volume: to, With: "the data of " + entry.Name, OldNode: oldNode}}
	err = updateOrRehearse(ctx, c, r.DryRun, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := toRestore(v, survey, to, r.Force)
		if err != nil {
			return nil, err
		}
		g := volumes.Group{u}
		started.Warnings = nil
		if why := survey.Placer.RecoveryRefusals(g)(entry.NodeID); why != "" && entry.NodeID != u.Home {
			started.Warnings = append(started.Warnings, fmt.Sprintf("on node %s, %s; \"shoal volume move\" moves the data to another node", entry.Node, why))
		}
		if split := splitWarning(u, entry); split != "" {
			started.Warnings = append(started.Warnings, split)
		}
		if others := volumes.OtherData(u).Names(); len(others) > 0 {
			started.Warnings = append(started.Warnings, fmt.Sprintf("only volume %s is undeleted, so the other data of its services "+
				"may be from another moment: %s", to, strings.Join(others, ", ")))
		}
		started.Warnings = append(started.Warnings, lostScheduleWarnings(u, entry)...)
		if u.Operation != nil {
			g.Fail("the operation was replaced by an undelete", c.Now().UTC())
		}
		u.Edit().State = api.VolumeReady
		if u.Version == 0 && to == entry.Volume {
			u.Labels = entry.Labels
		}
		g.Begin(api.VolumeOperation{
			ID:        started.ID,
			Kind:      api.OperationRestore,
			From:      u.Home,
			To:        entry.NodeID,
			Undelete:  name,
			Notice:    "the data of " + entry.Name,
			Hostnames: entry.Hostnames,
		}, c.Now())
		return g, nil
	})
	return started, err
}

// mayUndelete returns an error if deleted data cannot be restored into the given volume. Otherwise it returns the name of
// the node with the data that would be replaced, or "".
func mayUndelete(ctx context.Context, c *control.Control, entry api.TrashEntry, to string, force bool) (oldNode string, _ error) {
	v := c.View()
	survey := volumes.NewSurvey(v)
	if to == entry.Name || strings.HasPrefix(to, api.TrashPrefix) {
		return "", control.Invalid("--to %s: must be the name of a volume, not the name of data in the trash", to)
	}
	u, err := toRestore(v, survey, to, force)
	if err != nil {
		return "", err
	}
	if err := refuseOtherTasks(survey, volumes.Group{u}, entry.NodeID); err != nil {
		return "", err
	}
	answers, err := inspect(ctx, c, []string{to, entry.Name}, false, entry.NodeID)
	if err != nil {
		return "", err
	}
	found := answers[entry.NodeID].Volumes
	err = cmp.Or(
		checkReplaceable(to, entry.Node, found[to], "undelete to another name with --to and copy the files"),
		checkReplaceable(entry.Name, entry.Node, found[entry.Name], ""),
	)
	oldNode = nodeWithOldData(survey, u, entry.NodeID, found[to])
	switch split := splitWarning(u, entry); {
	case err != nil:
		return "", err
	case survey.Mounted(entry.Name):
		return "", refuse("a service mounts volume %s: remove that mount first", entry.Name)
	case force || oldNode == "":
		return unlessRemoved(survey, u, oldNode), nil
	case split != "" && !found[to].HasData:
		return "", refuse("volume %s has data on node %s: undelete to another name with --to, or add --force; "+
			"the data is then kept under another name, and %s", to, oldNode, split)
	}
	return "", refuse(hasData, to, oldNode)
}

// lostScheduleWarnings names the backup schedules that a volume had when its data went to the trash, and no longer has.
func lostScheduleWarnings(u *volumes.Use, entry api.TrashEntry) (warnings []string) {
	for _, url := range entry.ScheduledTo {
		if u.Name == entry.Volume && !slices.Contains(u.ScheduledTo(), url) {
			warnings = append(warnings, fmt.Sprintf("the backup schedule of volume %s is not restored: "+
				`set it again with "shoal volume backup %[1]s %s --every INTERVAL"`, u.Name, url))
		}
	}
	return warnings
}

// splitWarning returns a warning with next steps if an undelete would put a volume on a different node than
// the other volumes of its service.
func splitWarning(u *volumes.Use, entry api.TrashEntry) string {
	others := slices.DeleteFunc(volumes.GroupOf(u).Names(), func(name string) bool { return name == u.Name })
	if len(others) == 0 || len(u.Users) == 0 || entry.NodeID == u.Home {
		return ""
	}
	return fmt.Sprintf("the service stays down until volume %s is on node %s, too: undelete its data there, or run \"shoal volume move %s %[2]s\"",
		strings.Join(others, ", "), entry.Node, strings.Join(others, " "))
}
