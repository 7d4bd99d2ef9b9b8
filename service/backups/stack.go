package backups

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// readStackPlan returns the plan for restoring a stack into the cluster with the state v.
func readStackPlan(ctx context.Context, v *store.View, archive Archive, b Backup, r api.RestoreRequest, isVerification bool) (p *stackPlan, _ error) {
	err := readState(ctx, archive, b.stateID(), func(saved *store.Store, _ *bufio.Reader) (err error) {
		p, err = planStack(saved.View(), b, r, isVerification)
		return err
	})
	if err != nil {
		return nil, err
	}
	p.leaveSharedData(v)
	return p, p.checkNames(v)
}

// checkStackRestore returns an error if a stack cannot be restored, or would replace something without --force.
func checkStackRestore(ctx context.Context, c *control.Control, archive Archive, b Backup, r api.RestoreRequest) (api.RestorePlan, error) {
	p, err := readStackPlan(ctx, c.View(), archive, b, r, false)
	if err != nil {
		return api.RestorePlan{}, err
	}
	v := c.View()
	plan := p.summary(v)
	if deployments.InProgress(v, p.stack) != nil {
		return plan, fmt.Errorf("stack %s is being deployed: wait for the deployment to end", p.stack)
	}
	if r.Force || !plan.NeedsForce {
		return plan, nil
	}
	replaced := "stack " + p.stack
	if _, exists := v.Services.One(store.ByStack, p.stack); !exists {
		replaced = "volume " + plan.Volumes[slices.IndexFunc(plan.Volumes, func(d api.RestoredVolume) bool { return d.Replaces })].Name
	}
	return plan, fmt.Errorf("%s exists: add --force to return it to %s, which sets its present data aside, or make a copy with --as NAME",
		replaced, health.TimeToCopy(b.ID, b.At()).Format(timeFormat))
}

// checkNames returns an error if the plan has a name that belongs to another stack.
func (p *stackPlan) checkNames(v *store.View) error {
	taken := func(kind api.Kind, name string) error {
		return fmt.Errorf("%s %s exists, and does not belong to stack %s: remove it, or choose another name with --as", kind, name, p.stack)
	}
	for _, s := range p.services {
		if had, exists := v.Services.One(store.ByName, s.Name); exists && !p.owns(had.Spec.Labels) {
			return taken(api.KindService, s.Name)
		}
		if len(s.Name) > control.MaxNameLen {
			return fmt.Errorf("the name %s has more than %d characters: choose a shorter name with --as", s.Name, control.MaxNameLen)
		}
	}
	for _, f := range p.files {
		if had, exists := v.Files(f.kind).One(store.ByName, f.spec.Name); exists && p.owns(f.spec.Labels) && !p.owns(had.Spec.Labels) {
			return taken(f.kind, f.spec.Name)
		}
	}
	for _, n := range p.networks {
		if had, exists := v.Networks.One(store.ByName, n.Name); exists && p.owns(n.Labels) && !p.owns(had.Spec.Labels) {
			return taken(api.KindNetwork, n.Name)
		}
	}
	return nil
}

// leaveSharedData takes the data out of the plan that is not the stack's own, and that other services write.
func (p *stackPlan) leaveSharedData(v *store.View) {
	survey := volumes.NewSurvey(v)
	p.data = slices.DeleteFunc(p.data, func(d plannedData) bool {
		u := survey.Volume(d.name)
		if u == nil || !u.Created || u.Lost != "" || p.owns(d.labels) {
			return false
		}
		i := slices.IndexFunc(u.Writers, func(s *api.Service) bool { return !p.owns(s.Spec.Labels) })
		if i >= 0 {
			p.note("volume %s was not restored, because service %s writes to it, too", d.name, u.Writers[i].Spec.Name)
		}
		return i >= 0
	})
}

// placeData chooses a node for each group of the plan's data, and returns the bytes that each node has yet to download.
func (r *restorer) placeData(p *stackPlan) (volumeapi.Restoration, map[string]uint64) {
	restoration, bytes := volumeapi.Restoration{ID: r.id}, map[string]uint64{}
	nodes := map[string]string{}
	for _, d := range p.data {
		if nodes[d.saved.Group] == "" {
			nodes[d.saved.Group] = r.nodeFor(p, slices.DeleteFunc(slices.Clone(p.data), func(o plannedData) bool { return o.saved.Group != d.saved.Group }))
		}
		m := r.volumeRestore(d.saved, nodes[d.saved.Group])
		m.Name, m.HostPath, m.Labels, m.Hostnames = d.name, d.hostPath, d.labels, d.hostnames
		restoration.Volumes = append(restoration.Volumes, m)
		vol, exists := r.View().Volumes.One(store.ByName, d.name)
		if hasBegun := exists && (vol.RestoredBy == r.id || vol.Operation != nil && vol.Operation.Restoration == r.id); !hasBegun && d.hostPath == "" {
			bytes[m.NodeID] += uint64(d.saved.Size.Bytes)
		}
	}
	return restoration, bytes
}

// nodeFor returns the node for a group of data: where it is now, where it was, or else where its services can run.
func (r *restorer) nodeFor(p *stackPlan, group []plannedData) string {
	v := r.View()
	up := nodesUp(v)
	var users []string
	for _, d := range group {
		users = append(users, d.users...)
		vol, exists := v.Volumes.One(store.ByName, d.name)
		switch {
		case !exists:
		case vol.Operation != nil && vol.Operation.Restoration == r.id:
			return vol.Operation.To
		case slices.ContainsFunc(up, func(n *api.Node) bool { return n.ID == vol.Home }):
			return vol.Home
		}
	}
	best, bestRank := r.self, 0
	for _, n := range up {
		rank := 2 + slices.Index([]string{r.self, group[0].saved.NodeID}, n.ID) // 0 means that the node cannot be used.
		for _, s := range p.services {
			if n.Spec.Availability != swarm.NodeAvailabilityActive || slices.Contains(users, s.Name) && !meetsConstraints(&s.Spec, n) {
				rank = 0
			}
		}
		if rank > bestRank {
			best, bestRank = n.ID, rank
		}
	}
	return best
}

// download gets the images, the data and the networks ready.
func (r *restorer) download(ctx context.Context, p *stackPlan) error {
	restoration, bytes := r.placeData(p)
	for nodeID, needed := range bytes {
		if free, isKnown := r.freeSpace(ctx, p, nodeID); isKnown && free < needed {
			return fmt.Errorf("the data needs %s on node %s, which has only %s free",
				units.HumanSize(float64(needed)), control.NodeName(r.View(), nodeID), units.HumanSize(float64(free)))
		}
	}
	if problems := r.restoreImages(ctx, p.images); len(problems) > 0 {
		return errors.New(problems[0])
	}
	var total uint64
	for _, d := range p.data {
		total += uint64(d.saved.Size.Bytes)
	}
	if err := restoration.Prepare(ctx, r.Control, r.step("restoring volumes", total)); err != nil {
		return err
	}
	for _, n := range p.networks {
		if _, exists := r.View().Networks.One(store.ByName, n.Name); exists {
			continue
		}
		if _, err := networkapi.Create(ctx, r.Control, n); err != nil {
			return fmt.Errorf("create network %s: %w", n.Name, err)
		}
	}
	return nil
}

// freeSpace asks a node how much room it has for the data of a plan.
func (r *restorer) freeSpace(ctx context.Context, p *stackPlan, nodeID string) (bytes uint64, isKnown bool) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer := r.Volumes.InspectVolumes(ctx, []string{p.data[0].name}, false, nodeID)[nodeID]
	return answer.Free, answer.Free > 0
}

// checkFiles returns an error if the cluster would refuse to replace a secret or config.
func (r *restorer) checkFiles(p *stackPlan) error {
	for _, f := range p.files {
		had, exists := r.View().Files(f.kind).One(store.ByName, f.spec.Name)
		if !exists || !p.owns(f.spec.Labels) {
			continue
		}
		if _, err := secrets.WouldReplace(r.Control, f.kind, had.ID, f.spec); err != nil {
			return fmt.Errorf("%s %s cannot be restored: %w", f.kind, f.spec.Name, err)
		}
	}
	return nil
}

// writeFiles stores the secrets and configs. Those from outside the stack keep their present data.
func (r *restorer) writeFiles(ctx context.Context, p *stackPlan) error {
	for _, f := range p.files {
		var err error
		if had, exists := r.View().Files(f.kind).One(store.ByName, f.spec.Name); !exists {
			_, err = secrets.CreateFile(ctx, r.Control, f.kind, f.spec)
		} else if p.owns(f.spec.Labels) {
			_, err = secrets.Replace(ctx, r.Control, f.kind, had.ID, f.spec, secrets.MoveOthers)
		}
		if err != nil {
			return fmt.Errorf("restore %s %s: %w", f.kind, f.spec.Name, err)
		}
	}
	return nil
}
