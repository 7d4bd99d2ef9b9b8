package backups

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"shoal/cluster/api"
	"shoal/cluster/lib/notify"
	"shoal/cluster/store"
	"shoal/service/control"
	"shoal/service/networks/networkapi"
	"shoal/service/records/deployments"
	"shoal/service/records/releases"
	"shoal/service/rollout/serviceapi"
	"shoal/service/secrets"
	"shoal/service/stacks/contentapi"
	"shoal/service/stacks/releaseapi"
	"shoal/service/stacks/variableapi"
	"shoal/service/volumes"
	"shoal/service/volumes/volumeapi"
)

// checkStackRestore returns an error if a stack cannot be restored, or would replace something without --force.
func checkStackRestore(ctx context.Context, c *control.Control, archive Archive, b Backup, r api.RestoreRequest) error {
	var p *stackPlan
	err := readState(ctx, archive, b.ID, func(saved *store.Store, _ *bufio.Reader) (err error) {
		p, err = planStack(saved.View(), b, r)
		return err
	})
	if err != nil {
		return err
	}
	v := c.View()
	if err := p.checkNames(v); err != nil {
		return err
	}
	if deployments.InProgress(v, p.stack) != nil {
		return fmt.Errorf("stack %s is being deployed: wait for the deployment to end", p.stack)
	}
	p.leaveSharedData(v)
	replaced := ""
	for _, d := range p.data {
		if vol, exists := v.Volumes.One(store.ByName, d.name); exists && vol.Created && vol.Lost == "" {
			replaced = "volume " + d.name
		}
	}
	if _, exists := v.Services.One(store.ByStack, p.stack); exists {
		replaced = "stack " + p.stack
	}
	if replaced != "" && !r.Force {
		return fmt.Errorf("%s exists: add --force to return it to %s, which sets its present data aside, or make a copy with --as NAME",
			replaced, b.At().UTC().Format(timeFormat))
	}
	return nil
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

// restoreStack writes a stack whose services wait for startServices. The present stack runs until all is downloaded.
func (r *restorer) restoreStack(ctx context.Context) error {
	var p *stackPlan
	r.step("reading the backup", 0)
	err := readState(ctx, r.archive, r.backup.ID, func(saved *store.Store, rest *bufio.Reader) (err error) {
		if p, err = planStack(saved.View(), r.backup, r.request); err != nil || r.Content == nil {
			return err
		}
		return contentapi.RestoreStack(r.Content, rest, saved.View(), r.request.Stack, p.stack)
	})
	if err != nil {
		return err
	}
	p.leaveSharedData(r.View())
	if r.hasRelease(p.stack, api.ReleaseConverging) { // An earlier leader has written the whole stack.
		r.notes = append(r.notes, p.notes...)
		return nil
	}
	hasBegun := r.hasRelease(p.stack, api.ReleaseDeploying)
	restoration, bytes := r.placeData(p)
	if err := r.download(ctx, p, restoration, bytes); err != nil {
		err = errors.Join(err, restoration.Cancel(ctx, r.Control))
		if hasBegun {
			return err
		}
		return fmt.Errorf("%w; the stack's services and data were not changed", err)
	}
	r.notes = append(r.notes, p.notes...)
	release := api.Deployment{ID: r.id, Source: "backup " + r.backup.ID, Result: api.ReleaseDeploying}
	// Opening the release again would record an earlier leader's partial work as a release of its own.
	if !hasBegun {
		if _, err := releaseapi.Record(ctx, r.Control, p.stack, release); err != nil {
			return errors.Join(err, restoration.Cancel(ctx, r.Control))
		}
	}
	release.Result, release.After = api.ReleaseConverging, map[string][]api.Dependency{}
	for _, s := range p.services {
		release.After[s.Name] = s.After
	}
	if err = r.replaceStack(ctx, p, restoration); err != nil {
		// A failed release also needs the dependencies, because the services that were created still start.
		release.Result, release.Problem = api.ReleaseFailed, err.Error()
		err = fmt.Errorf("%w; %s", err, partlyReplaced(p.stack))
	}
	_, recordErr := releaseapi.Record(ctx, r.Control, p.stack, release)
	return cmp.Or(err, recordErr)
}

func partlyReplaced(stack string) string {
	return "the services and data of stack " + stack + " may be partly replaced: fix the cause, and repeat the command"
}

// abandonStack reports why the restore of a stack has failed, and ends what it has left unfinished.
func (r *restorer) abandonStack(ctx context.Context, status api.RestoreStatus, cause error) {
	if ctx.Err() != nil {
		return // The next leader continues.
	}
	r.problem("%v", cause)
	if err := (volumeapi.Restoration{ID: r.id}).Cancel(ctx, r.Control); err != nil {
		r.problem("cancel the restores of the volumes: %v", err)
	}
	if !r.hasRelease(status.Stack, api.ReleaseDeploying) {
		return
	}
	r.problem("%s", partlyReplaced(status.Stack))
	release := api.Deployment{ID: r.id, Source: "backup " + status.Backup, Result: api.ReleaseFailed, Problem: cause.Error()}
	if _, err := releaseapi.Record(ctx, r.Control, status.Stack, release); err != nil {
		r.problem("record the failed release: %v", err)
	}
}

// hasRelease reports whether the restore has recorded a release of the stack with the given result.
func (r *restorer) hasRelease(stack string, result api.ReleaseResult) bool {
	return slices.ContainsFunc(releases.Of(r.View(), stack), func(had *api.StoredRelease) bool {
		return had.Release.ID == r.id && had.Result == result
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
func (r *restorer) download(ctx context.Context, p *stackPlan, restoration volumeapi.Restoration, bytes map[string]uint64) error {
	for nodeID, needed := range bytes {
		limited, cancel := context.WithTimeout(ctx, askTimeout)
		answer, hasAnswered := r.Volumes.InspectVolumes(limited, []string{p.data[0].name}, false, nodeID)[nodeID]
		cancel()
		if hasAnswered && answer.Free > 0 && answer.Free < needed {
			return fmt.Errorf("the data needs %s on node %s, which has only %s free",
				units.HumanSize(float64(needed)), control.NodeName(r.View(), nodeID), units.HumanSize(float64(answer.Free)))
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

// replaceStack replaces the services instead of updating them, so that no task of the present code sees the restored data.
func (r *restorer) replaceStack(ctx context.Context, p *stackPlan, restoration volumeapi.Restoration) error {
	r.step("replacing the services of stack "+p.stack, 0)
	if err := r.writeFiles(ctx, p); err != nil {
		return err
	}
	maintenance := map[string]*api.HTTPMaintenance{} // A site that a user has closed for the restore stays closed.
	for s := range r.View().Services.By(store.ByStack, p.stack) {
		maintenance[s.Spec.Name] = s.Maintenance
	}
	if err := r.removeServices(ctx, p.stack); err != nil {
		return err
	}
	if err := restoration.Commit(ctx, r.Control); err != nil {
		return fmt.Errorf("%w; stack %s has no services now", err, p.stack)
	}
	for _, d := range p.data {
		if vol, exists := r.View().Volumes.One(store.ByName, d.name); exists && r.request.Force && vol.Outcome != nil {
			r.note("volume %s %s", d.name, vol.Outcome.Text)
		}
	}
	failed := variableapi.Restore(ctx, r.Control, p.stack, p.variables, p.sources)
	for _, s := range p.services {
		v := r.View()
		if _, exists := v.Services.One(store.ByName, s.Name); exists {
			continue // An earlier leader has created it.
		}
		eachFileReference(s.Spec.TaskTemplate.ContainerSpec, func(kind api.Kind, name, id *string) {
			if f, exists := v.Files(kind).One(store.ByName, *name); exists {
				*id = f.ID
			}
		})
		_, err := serviceapi.Restore(ctx, r.Control, nil, serviceapi.Restored{
			Spec:          s.Spec,
			Images:        s.Images,
			Unprepared:    s.Unprepared,
			Completed:     s.Completed,
			RegistryAuth:  s.RegistryAuth.Reveal(),
			Requester:     s.Requester,
			AwaitsRestore: true,
			Maintenance:   maintenance[s.Name],
		})
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("create service %s: %w", s.Name, err))
		}
	}
	return failed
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

// stopTimeout limits the wait for the tasks of the replaced services. Those with data are waited for in any case.
const stopTimeout = 2 * time.Minute

// removeServices removes the services that a stack had before the restore, and waits until their tasks have stopped.
func (r *restorer) removeServices(ctx context.Context, stack string) error {
	// Sidecars go before their owners.
	for isLeft := true; isLeft; {
		isLeft = false
		all := slices.Collect(r.View().Services.By(store.ByStack, stack))
		for _, s := range all {
			isOwner := slices.ContainsFunc(all, func(o *api.Service) bool { return o.Spec.Labels[api.SidecarOfLabel] == s.Spec.Name })
			if _, exists := r.View().Services.Get(s.ID); !exists || s.AwaitsRestore || isOwner {
				continue
			}
			if err := serviceapi.Remove(ctx, r.Control, s.ID); err != nil {
				return fmt.Errorf("remove service %s: %w", s.Spec.Name, err)
			}
			isLeft = true
		}
	}
	limited, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	notify.Until(limited, pollEvery, func() bool { return !hasRunningTask(r.View(), stack) })
	return ctx.Err()
}

func hasRunningTask(v *store.View, stack string) bool {
	for _, n := range nodesUp(v) {
		for t := range v.Tasks.By(store.ByNode, n.ID) {
			if revision, exists := v.Revisions.Get(t.Revision); exists && revision.Spec.Labels[api.StackLabel] == stack && !api.Terminal(t.Status.State) {
				return true
			}
		}
	}
	return false
}
