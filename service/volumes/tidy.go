package volumes

import (
	"slices"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// tidyAgain is the delay before a retry after a node failed to clean up volume data, for example because a
// container still uses the data.
const tidyAgain = 5 * time.Second

// tidy cleans up the replicas and old data of a volume that nodes no longer need. Nothing is cleaned up while
// the volume is arriving on a new home node, while the home node is down or has lost the data, or while the
// record is unverified. In these cases, another node may have the only data.
func (p *planner) tidy(u *Use, g Group) {
	if op := u.Operation; u.stored == nil || op != nil && op.Phase == api.PhaseArriving {
		return
	}
	if u.State == api.VolumeLocating && u.Unverified {
		return
	}
	for i := len(u.Copies) - 1; i >= 0; i-- {
		c := u.Copies[i]
		unwanted := c.Unwanted || u.Home == "" && u.Operation == nil
		if op := u.Operation; p.homeUnavailable(u) && u.State != api.VolumeRemoving && (op == nil || op.To != c.NodeID) {
			unwanted = false // even a partial replica may be all that is left of the data
		}
		drop := api.VolumeJob{Kind: api.JobDropCopy, Purge: u.Purge}
		if p.Nodes.get(c.NodeID) == nil || unwanted && p.runCleanupJob(u, c.NodeID, drop, stamp(c.TriedAt)) != nil {
			u.Edit().Copies = slices.Delete(u.Edit().Copies, i, i+1)
			if op := u.Operation; op != nil && op.To == c.NodeID && p.Nodes.get(c.NodeID) != nil {
				u.editCopy(c.NodeID) // the operation was waiting for the old replica to be removed
			}
		}
	}
	for i := len(u.Former) - 1; i >= 0; i-- {
		if h, keep := p.tidyFormer(u, g, u.Former[i]); !keep {
			u.Edit().Former = slices.Delete(u.Edit().Former, i, i+1)
		} else if h.Aside != u.Former[i].Aside {
			u.Edit().Former[i] = h
		}
	}
}

// homeUnavailable reports whether a volume has a home node that is not known to have the volume's data.
func (p *planner) homeUnavailable(u *Use) bool {
	if u.Home == "" || u.State == api.VolumeRemoving && p.Nodes.Up(u.Home) {
		return false
	}
	return !p.Nodes.Up(u.Home) || u.Lost != "" || u.Unverified
}

// tidyFormer cleans up the data on a former home node. It returns the updated entry, and whether the entry
// should stay in the volume's record.
func (p *planner) tidyFormer(u *Use, g Group, h api.FormerHome) (next api.FormerHome, keep bool) {
	next = h
	op := u.Operation
	comesBack := op != nil && op.Kind == api.OperationMove && op.To == h.NodeID
	switch {
	case p.Nodes.get(h.NodeID) == nil:
		return h, false
	case h.NodeID == u.Home && h.Aside == "":
		// The first task of an empty volume was scheduled on this node, so the node's data under the volume's
		// name is in use again.
		next.Aside = api.AsideName(u.Name, h.Until)
		return next, true
	case !p.Nodes.Up(h.NodeID):
	case h.Aside != "":
		facts, _ := p.ask(h.NodeID, h.Aside, lookAgain)
		f, answered := facts[h.NodeID]
		return h, !answered || f.Exists
	case p.homeUnavailable(u) || slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return atWork(t, h.NodeID) }):
	case !h.Moved:
		r := p.runCleanupJob(u, h.NodeID, api.VolumeJob{Kind: api.JobSetAside, Until: h.Until, ReplacedBy: h.ReplacedBy}, stamp(h.Until))
		if r != nil {
			next.Aside = api.AsideName(u.Name, h.Until)
		}
		return next, r == nil || len(r.Aside) > 0
	case comesBack || u.State == api.VolumeReady && g.Settings().Copies > 1:
		if c, has := u.CopyOn(h.NodeID); has && c.Unwanted {
			break // the remains of the unwanted replica must be removed first
		}
		job := api.VolumeJob{Kind: api.JobKeepAsCopy, Version: stamp(h.Until), Until: h.Until}
		job.BeginsGeneration = p.Nodes.Up(u.Home) && u.Data.Since.Equal(h.Until)
		if r := p.runCleanupJob(u, h.NodeID, job, stamp(h.Until)); r != nil {
			c := u.editCopy(h.NodeID)
			*c = api.VolumeCopy{NodeID: h.NodeID}
			if _, whole := r.Bytes[u.Name]; whole {
				c.At, c.TriedAt = h.Until, h.Until
			}
			return h, false
		}
	case !u.Fresh || len(u.Users) == 0:
		job := api.VolumeJob{Kind: api.JobDelete, Purge: u.Purge, Reason: "the volume has moved to another node"}
		if p.runCleanupJob(u, h.NodeID, job, stamp(h.Until)) != nil {
			// Mark any volume replica on the former home node for removal. The node may have turned its old
			// data into a replica at a time when more replicas were configured.
			u.editCopy(h.NodeID).Unwanted = true
			return h, false
		}
	}
	return h, true
}

// runCleanupJob runs a cleanup job on a node and retries it until it succeeds. It returns the result after the job
// has succeeded, and nil until then.
func (p *planner) runCleanupJob(u *Use, nodeID string, job api.VolumeJob, occasion string) *result {
	if !p.Nodes.Up(nodeID) {
		return nil
	}
	job.Volumes = Group{u}.jobVolumes()
	if r, done := p.do(work{key: key(u.ID, string(job.Kind), nodeID, occasion), nodeID: nodeID, job: job, again: tidyAgain}); done && r.err == nil {
		return &r
	}
	return nil
}

// remove deletes the data of a volume, and then the volume's record. Data that was set aside is kept.
func (p *planner) remove(u *Use) {
	for i, c := range u.Copies {
		if !c.Unwanted {
			u.Edit().Copies[i].Unwanted = true
		}
	}
	var left []string
	if u.Home != "" && p.Nodes.get(u.Home) != nil {
		r, done := result{}, false
		if p.Nodes.Up(u.Home) {
			job := api.VolumeJob{Kind: api.JobDelete, Volumes: Group{u}.jobVolumes(), Purge: u.Purge, Reason: "the volume was removed"}
			r, done = p.do(work{key: key(u.ID, "remove", strconv.FormatBool(u.Purge)), nodeID: u.Home, job: job, again: tidyAgain})
		}
		if r.err != nil {
			u.explainError(r.err)
			return
		}
		if !done {
			left = append(left, u.Home)
		}
	}
	for _, c := range u.Copies {
		left = append(left, c.NodeID)
	}
	for _, h := range u.Former {
		if h.Aside == "" {
			left = append(left, h.NodeID)
		}
	}
	if len(left) == 0 && len(u.Users) > 0 && u.Type == api.DataVolume {
		// A service has declared the volume again during its removal, and gets an empty one.
		*u.Edit() = api.Volume{Meta: u.Meta, Name: u.Name, Labels: u.Declared, Declared: u.Declared, State: api.VolumeLocating}
		return
	}
	p.deleted[u] = len(left) == 0
	problem := ""
	if i := slices.IndexFunc(left, func(id string) bool { return !p.Nodes.Up(id) }); i >= 0 {
		problem = p.Nodes.WhyUnavailable(left[i]) + `, and still has data of the volume: "shoal volume rm --force" leaves that data on the node`
	}
	u.explain(problem)
}
