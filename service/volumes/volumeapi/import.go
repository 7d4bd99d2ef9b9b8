package volumeapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// An import gives a new volume its first content. The volume gets its record only when a node has all the content, so a
// deployment never mistakes an interrupted import for a volume that has data.

var volumeName = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,200}$`)

// MayImport checks that the caller could create a service that writes to the volume.
func MayImport(c *control.Control, name string, o api.VolumeImport) error {
	stack := o.Labels[api.StackLabel]
	if err := c.May(access.Create, access.Services, "volume "+name, stack); err != nil {
		return err
	}
	writer := &api.Service{}
	writer.Spec.Labels = map[string]string{api.StackLabel: stack}
	writer.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{
		{Type: mount.TypeVolume, Source: name, Target: "/import", VolumeOptions: &mount.VolumeOptions{Labels: o.Labels}},
	}}
	return c.MayReach(c.View(), writer)
}

// BeginImport checks an import, and returns the ID of the node that is to receive the content.
func BeginImport(ctx context.Context, c *control.Control, name string, o api.VolumeImport) (nodeID string, err error) {
	if !volumeName().MatchString(name) {
		return "", control.Invalid("invalid volume name %q: must match %s", name, volumeName())
	}
	// These names stand for data whose origin the cluster trusts: project files, volume replicas, restores and the trash.
	_, isFiles := api.CutProjectFilesName(name)
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	if isFiles || slices.ContainsFunc([]string{"shoal-copy.", "shoal-restore.", api.TrashPrefix}, hasPrefix) {
		return "", control.Invalid("invalid volume name %q: shoal reserves this name", name)
	}
	constraints, err := scheduler.ParseConstraints(o.Constraints)
	if err != nil {
		return "", control.Invalid("invalid Constraints %q: %v", o.Constraints, err)
	}
	if err := MayImport(c, name, o); err != nil {
		return "", err
	}
	// The record's checks run now, too, so that no content is stored that the caller could not register.
	rehearsal := c.Store.Rehearse()
	if err := cmp.Or(putImported(c, rehearsal, name, "", o), c.Permit(rehearsal)); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	v, answers := c.View(), c.Volumes.InspectVolumes(ctx, []string{name}, true)
	for id, facts := range answers.Of(name) {
		if facts.HasData || facts.Lost != "" || facts.Driver != "" {
			return "", refuse("node %s already has data in a volume %s, which is never overwritten: "+
				"deploy without copying to use that data, or remove the volume from the node", control.NodeName(v, id), name)
		}
	}
	node := importNode(v, answers, constraints, o.Nodes)
	if node == nil {
		return "", refuse("volume %s cannot be created: no active node meets the placement constraints of its services", name)
	}
	if free := answers[node.ID].Free; free > 0 && free < o.Bytes {
		return "", refuse("volume %s needs %s, but node %s has only %s of free space",
			name, units.HumanSize(float64(o.Bytes)), control.NodeName(v, node.ID), units.HumanSize(float64(free)))
	}
	return node.ID, nil
}

// importNode returns the first preferred node that can take a volume, or else any such node, or nil.
func importNode(v *store.View, answers api.VolumeAnswers, constraints []scheduler.Constraint, preferred []string) *api.Node {
	var usable []*api.Node
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if n, ok := v.Nodes.Get(id); ok && n.Spec.Availability == swarm.NodeAvailabilityActive && scheduler.Allow(constraints, n) {
			usable = append(usable, n)
		}
	}
	for _, name := range preferred {
		for _, n := range usable {
			if n.Spec.Name == name || n.Description.Hostname == name {
				return n
			}
		}
	}
	return cmp.Or(usable...)
}

// FinishImport makes the node that has received a volume's content the volume's home node.
func FinishImport(ctx context.Context, c *control.Control, name, nodeID string, o api.VolumeImport) error {
	return c.Update(ctx, func(tx *store.Tx) error { return putImported(c, tx, name, nodeID, o) })
}

func putImported(c *control.Control, tx *store.Tx, name, nodeID string, o api.VolumeImport) error {
	survey := volumes.NewSurvey(&tx.View)
	if survey.Volume(name) != nil || survey.Mounted(name) {
		return refuse("volume %s already exists, and content is copied only into a new volume", name)
	}
	u := survey.Add(name)
	u.SetHome(nodeID, map[string]api.VolumeFacts{nodeID: {Exists: true, HasData: true, Labels: o.Labels}}, c.Now())
	u.Edit().Declared = o.Labels
	u.Edit().Bytes = o.Bytes
	return u.Put(tx)
}
