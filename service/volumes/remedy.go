package volumes

import (
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Remedy describes what happens to volumes whose home node is down, and what a user can do.
func (fr FailoverRules) Remedy(g Group) string {
	u, to := g[0], fr.BestCopy(g)
	former, hasFormer := fr.BetterFormerData(g)
	switch home := fr.nodes.get(u.Home); {
	case fr.mayRunWithoutDaemon(g, to):
		return "its host is reachable, so start its daemon or Docker engine"
	case home.ServesWithoutEngine() && fr.stayingTask(g) != nil:
		return "its Docker engine does not respond, but a task still uses the data, so there is no automatic failover: restart the engine"
	case u.IsHostPath():
		return fmt.Sprintf("if the node is lost, put the files in %s on another node, and run \"shoal volume update --home NODE %s\"",
			u.HostPath, u.Name)
	case to == "" && hasFormer:
		return "there is no volume replica: if the node is lost, " + fr.describeReturn(g, former)
	case home == nil && to == "":
		return fmt.Sprintf("if its host joins again, shoal finds the data; "+
			"otherwise restore a backup, or start empty with \"shoal volume update --force --home NODE %s\"", u.Name)
	case to == "" && u.Backup != nil:
		return fmt.Sprintf("if the node is lost, \"shoal volume restore --force %s\" restores the latest backup", u.Name)
	case to == "":
		return fmt.Sprintf("there is no volume replica: if the node is lost, restore a backup with \"shoal volume restore\", "+
			"or start empty with \"shoal volume update --force --home NODE %s\"", u.Name)
	}
	text := fr.describePromotion(g, to)
	if hasFormer {
		text += "; a former home node has newer data: " + fr.describeReturn(g, former)
	}
	return text
}

// Offer describes the failover with which a user can continue a group whose home node is down. It returns nil if there is
// none, or if the group needs none: it fails over automatically, or its home node is known to be only out of reach.
func (fr FailoverRules) Offer(g Group) *api.FailoverOffer {
	home, to := fr.nodes.get(g[0].Home), fr.BestCopy(g)
	isStillServing := fr.mayRunWithoutDaemon(g, to) || home.ServesWithoutEngine() && fr.stayingTask(g) != nil
	canPromote := to != "" && g.onDisk(to) == nil
	if isStillServing || fr.nodes.isRebooting(g[0].Home) || canPromote && fr.whyNotAutomatic(g, to) == "" {
		return nil
	}
	if former, found := fr.BetterFormerData(g); found {
		return new(fr.offerReturn(g, former))
	}
	if !canPromote {
		return nil
	}
	return new(fr.offerPromotion(g, to))
}

func (fr FailoverRules) offerPromotion(g Group, to string) api.FailoverOffer {
	offer := api.FailoverOffer{Node: fr.nodes.Name(to), Loss: writesSince(g.CopiedAt(to)), Command: "shoal volume failover " + g[0].Name}
	switch {
	case g.IsSuperseded(to):
		offer.Loss += ", including the restore"
		offer.Command = "shoal volume failover --force " + g[0].Name
	case fr.HasAllWrites(g, to):
		offer.Loss = "no writes"
	}
	return offer
}

func (fr FailoverRules) offerReturn(g Group, d FormerData) api.FailoverOffer {
	node := fr.nodes.Name(d.NodeID)
	return api.FailoverOffer{Node: node, Loss: writesSince(d.Until), Command: fmt.Sprintf("shoal volume failover %s %s", g[0].Name, node)}
}

func writesSince(t time.Time) string { return "the writes since " + t.UTC().Format(timeFormat) }

func (fr FailoverRules) describeReturn(g Group, d FormerData) string {
	offer := fr.offerReturn(g, d)
	return fmt.Sprintf("%q continues with the earlier data on %s, and loses %s", offer.Command, offer.Node, offer.Loss)
}

// describePromotion says what the failover of a group to its replicas on a node loses, and when it happens.
func (fr FailoverRules) describePromotion(g Group, to string) string {
	if blocked := g.onDisk(to); blocked != nil {
		return fmt.Sprintf("a disk is mounted on volume %s on %s, so there is no failover until you unmount the disk", blocked.Name, fr.nodes.Name(to))
	}
	u, settings, offer := g[0], g.Settings(), fr.offerPromotion(g, to)
	text := fmt.Sprintf("%q promotes the volume replica on %s and loses %s", offer.Command, offer.Node, offer.Loss)
	if why := fr.whyNotAutomatic(g, to); why != "" {
		return why + "; " + text
	}
	since, _ := fr.nodes.downSince(u.Home)
	if fr.nodes.get(u.Home) == nil {
		since = u.HomeRemovedAt
	}
	text += "; that happens automatically at " + since.Add(fr.failoverDelay(g, to)).UTC().Format("15:04:05 MST")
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
	if former, found := fr.BetterFormerData(g); found {
		ways = append(ways, fmt.Sprintf("continue with the data that %s had until %s with \"shoal volume failover --force %s %[1]s\"",
			fr.nodes.Name(former.NodeID), former.Until.UTC().Format(timeFormat), u.Name))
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
