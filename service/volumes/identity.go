package volumes

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/internal/control"
)

// identifyAgain is the wait after a home could not store the identity of its data.
const identifyAgain = time.Minute

// identify has the home store the identity of the volume's data, and learns it if the home knows better.
func (p *planner) identify(u *Use, g Group) {
	if u.Home == "" || u.Unverified {
		return
	}
	if u.Data.IsUnset() { // release fffd74c has written the record
		u.setData(u.Data.Next(p.now))
	}
	if u.Identified || !u.Created || u.Lost != "" || !p.identifies(u.Home) {
		return
	}
	job := api.VolumeJob{Kind: api.JobIdentify, Volumes: Group{u}.jobVolumes()}
	r, done := p.do(work{key: key(u.ID, "identify", u.Home, u.Data.ID), nodeID: u.Home, job: job, patience: shortPatience, again: identifyAgain})
	switch {
	case !done || r.err != nil:
	case r.Data.ID != u.Data.ID:
		u.setData(r.Data.Next(p.now, u.Data))
	default:
		u.Edit().Identified = true
		g.RetryRefusedTransfers()
	}
}

// RetryRefusedTransfers repeats the transfers that waited for a confirmation, because a user may have given it.
func (g Group) RetryRefusedTransfers() {
	for _, u := range g {
		for i, c := range u.Copies {
			if c.AwaitsConfirmation() {
				u.Edit().Copies[i].TriedAt = time.Time{}
			}
		}
	}
}

// setLost records why the home does not have the data; "" if it has.
func (u *Use) setLost(why string, now time.Time) {
	if why == u.Lost {
		return
	}
	u.Edit().Lost = why
	if why == "" {
		u.RepairedAt = now.UTC()
	}
}

// setData starts a new generation of the volume's data.
func (u *Use) setData(data api.DataIdentity) {
	v := u.Edit()
	v.Data = data
	v.Identified = false
}

// Confirm accepts the data that the home has now, even if it is empty or far smaller than before. The new
// line makes the nodes move their replicas to the trash.
func (s *Survey) Confirm(u *Use, home api.VolumeFacts, now time.Time) {
	lost := s.LossAtHome(u, home) != ""
	if lost {
		u.spareBackups()
		u.Edit().Created = home.Exists || home.Lost != ""
	}
	if lost || slices.ContainsFunc(u.Copies, func(c api.VolumeCopy) bool { return c.Shrunk }) {
		u.setData(u.Data.NextLine(now, home.Data))
		u.setLost("", now)
	}
}

// identifies reports whether a node is up, and stores the identities of data.
func (s *Survey) identifies(nodeID string) bool { return s.Up(nodeID) && s.hasDataSafety(nodeID) }

// hasDataSafety reports whether a node runs a release with identities and a trash, even if it is down.
func (s *Survey) hasDataSafety(nodeID string) bool {
	n := s.node(nodeID)
	return n != nil && slices.Contains(n.Features, api.FeatureDataSafety)
}

// LossAtHome returns why the home does not have the data that the volume had there; "" if it has.
func (s *Survey) LossAtHome(u *Use, home api.VolumeFacts) string {
	switch {
	case home.Lost == api.VolumeEmptied && u.Settings().MayShrink:
		return "" // the home learns of the label with the next task, transfer or backup
	case home.Lost != "":
		return home.Lost
	case !u.Created:
		return ""
	case !home.Exists:
		return api.VolumeRemoved
	case u.Identified && home.Data.IsUnset() && !home.HasData && s.identifies(u.Home):
		return api.VolumeRecreated
	case u.isRolledBack(home):
		return api.VolumeRolledBack
	}
	return ""
}

// isRolledBack reports whether a node has an older generation than the home is known to have had.
func (u *Use) isRolledBack(f api.VolumeFacts) bool { return u.Identified && u.Data.Replaces(f.Data) }

// hasRejoined reports whether a node may be the machine of a former node, which has joined again under a new
// ID. A clone of that machine would have the same data, but only as of the time when it was made.
func (s *Survey) hasRejoined(formerID, nodeID string) bool {
	former, n := s.node(formerID), s.node(nodeID)
	if former == nil {
		return true
	}
	if n == nil || former.Status.State != swarm.NodeStateDown {
		return false
	}
	return former.Status.Message == control.NodeLeft || s.hasSameHostname(formerID, nodeID)
}

func (s *Survey) hasSameHostname(a, b string) bool {
	return s.node(a) != nil && s.node(b) != nil && s.node(a).Description.Hostname == s.node(b).Description.Hostname
}
