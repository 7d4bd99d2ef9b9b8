package volumes

import (
	"fmt"
	"strings"
	"time"

	"shoal/cluster/api"
)

// Remedy describes what happens to volumes whose home node is down, and what a user can do.
func (fr FailoverRules) Remedy(g Group) string {
	u, to, settings := g[0], fr.BestCopy(g), g.Settings()
	since, _ := fr.nodes.downSince(u.Home)
	switch home := fr.nodes.get(u.Home); {
	case home != nil && home.HostUp && !fr.failsOverFast(g, to):
		return "its host is reachable, so start its daemon or Docker engine"
	case home.ServesWithoutEngine() && fr.stayingTask(g) != nil:
		return "its Docker engine does not respond, but a task still uses the data, so there is no automatic failover: restart the engine"
	case u.IsHostPath():
		return fmt.Sprintf("if the node is lost, put the files in %s on another node, and run \"shoal volume update --home NODE %s\"",
			u.HostPath, u.Name)
	case home == nil && to == "":
		return fmt.Sprintf("if its host joins again, shoal finds the data; "+
			"otherwise restore a backup, or start empty with \"shoal volume update --force --home NODE %s\"", u.Name)
	case to == "" && u.Backup != nil:
		return fmt.Sprintf("if the node is lost, \"shoal volume restore --force %s\" restores the latest backup", u.Name)
	case to == "":
		return fmt.Sprintf("there is no volume replica: if the node is lost, \"shoal volume update --force --home NODE %s\" starts empty", u.Name)
	}
	if blocked := g.onDisk(to); blocked != nil {
		return fmt.Sprintf("a disk is mounted on volume %s on %s, so there is no failover until you unmount the disk", blocked.Name, fr.nodes.Name(to))
	}
	text := fmt.Sprintf("\"shoal volume failover %s\" promotes the volume replica of %s on %s",
		u.Name, g.CopiedAt(to).UTC().Format(timeFormat), fr.nodes.Name(to))
	if t := fr.stayingTask(g); t != nil {
		return fmt.Sprintf("%s has the label %s and may still be serving, so there is no automatic failover; %s", taskName(fr.view, t), api.StayLabel, text)
	}
	if why := g.WhyNoFailover(); why != "" {
		return why + "; " + text
	}
	if why := fr.whyStale(g, to); why != "" {
		return why + ", so there is no automatic failover; " + text
	}
	if settings.Manual || len(g.Users()) == 0 || !fr.nodes.suitable(g)(fr.nodes.get(to)) {
		return text
	}
	text += ", which happens automatically at " + since.Add(fr.failoverDelay(g, to)).UTC().Format("15:04:05 MST")
	switch {
	case settings.HA && !fr.failsOverFast(g, to):
		text += ", and no sooner because " + fr.whyNotFast(g, to)
	case fr.failoverDelay(g, to) > settings.Failover:
		text += fmt.Sprintf(", and no sooner because the volume replica was %s behind", fr.lagAtLoss(g, to).Round(time.Second))
	case settings.HA && g.holdsLease(u.Home):
		text += ", but not before the lease of its home node has expired"
	}
	return text
}

// DescribeLoss returns a message that says that the home node of a volume has lost the data, and what a user can do.
func (fr FailoverRules) DescribeLoss(u *Use, why string) string {
	missing := api.VolumeMissing(u.Name, fr.nodes.Name(u.Home), why)
	if why == api.VolumeHidden {
		return fmt.Sprintf("%s. Unmount the disk, or continue with the data on the disk: \"shoal volume confirm %s\"", missing, u.Name)
	}
	if u.IsHostPath() {
		return fmt.Sprintf("%s. Mount the disk, or continue without its files: \"shoal volume confirm %s\"", missing, u.Name)
	}
	g := GroupOf(u)
	ways := []string{"Put the data back"}
	if why == api.VolumeUnmounted {
		ways[0] = "Mount the disk"
	}
	if why == api.VolumeRemoved && u.Type == api.DataProjectFiles {
		missing = api.VolumeMissing(u.Name, fr.nodes.Name(u.Home), "it is not in projects-volumes in shoal's data directory")
		ways[0] = "Move the directories projects* back if you have replaced the data directory"
		if fr.nodes.hasNodeDown() {
			ways = append(ways, "start the nodes that are down in case the data has moved there")
		}
	} else if why == api.VolumeRemoved && fr.nodes.hasNodeDown() {
		ways[0] = "Start the nodes that are down, in case the data has moved there"
	}
	if fr.BestCopy(g) != "" {
		ways = append(ways, fmt.Sprintf("promote a volume replica with \"shoal volume failover --force %s\"", u.Name))
	}
	if u.Backup != nil {
		ways = append(ways, fmt.Sprintf("restore a backup with \"shoal volume restore --force %s\"", u.Name))
	}
	ways = append(ways, fmt.Sprintf("or continue without the lost data: \"shoal volume confirm %s\"", u.Name))
	return missing + ". " + strings.Join(ways, ", ")
}

func (nv NodeView) hasNodeDown() bool {
	for n := range nv.view.Nodes.All() {
		if _, down := nv.downSince(n.ID); down && !n.HasLeft() {
			return true
		}
	}
	return false
}
