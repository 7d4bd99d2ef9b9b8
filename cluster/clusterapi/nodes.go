package clusterapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
)

// Nodes returns the nodes that match the filters.
func Nodes(c *control.Control, f filters.Args) ([]swarm.Node, error) {
	if err := control.CheckFilters(f, "name", "id", "label", "role", "membership", "node.label"); err != nil {
		return nil, err
	}
	for _, r := range f.Get("role") {
		if r != "" && !control.OneOf(strings.ToLower(r), "worker", "manager") {
			return nil, control.Invalid("Invalid role filter: '%s': must be worker or manager", r)
		}
	}
	for _, m := range f.Get("membership") {
		if m != "" && !control.OneOf(strings.ToLower(m), "accepted", "pending") {
			return nil, control.Invalid("Invalid membership filter: '%s': must be accepted or pending", m)
		}
	}
	nodes := []swarm.Node{}
	for n := range c.View().Nodes.All() {
		if control.AnyPrefix(f, "name", n.Description.Hostname) && control.AnyPrefix(f, "id", n.ID) &&
			control.AllLabels(f, "label", n.Description.Engine.Labels) && control.AllLabels(f, "node.label", n.Spec.Labels) &&
			control.AnyValue(f, "role", func(r string) bool { return strings.EqualFold(r, string(n.Spec.Role)) }) &&
			// A node gets its certificate when it joins, so none is ever pending.
			control.AnyValue(f, "membership", func(m string) bool { return strings.EqualFold(m, "accepted") }) {
			nodes = append(nodes, dockerNode(c, n))
		}
	}
	return nodes, nil
}

// Node returns a node by ID, hostname or prefix of the ID.
func Node(c *control.Control, ref string) (swarm.Node, error) {
	n, err := control.FindNode(c.View(), ref)
	if err != nil {
		return swarm.Node{}, err
	}
	return dockerNode(c, n), nil
}

// UpdateNode replaces a node's spec: labels, availability and role.
func UpdateNode(ctx context.Context, c *control.Control, ref string, version uint64, spec swarm.NodeSpec) error {
	if spec.Role == "" {
		spec.Role = swarm.NodeRoleWorker
	}
	if !control.OneOf(spec.Role, swarm.NodeRoleWorker, swarm.NodeRoleManager) {
		return control.Invalid("invalid Role: %q: --role must be worker or manager", spec.Role)
	}
	if err := normalizeAvailability(&spec.Availability); err != nil {
		return err
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		n, err := control.FindNode(&tx.View, ref)
		if err != nil {
			return err
		}
		if n.Version != version {
			return control.ErrOutOfSequence
		}
		if err := checkNodeLabels(spec.Labels, n.Spec.Labels); err != nil {
			return err
		}
		if meteredAsManager(spec) && !meteredAsManager(n.Spec) { // earlier releases stored any label
			return meteredManager("node " + control.NodeName(&tx.View, n.ID))
		}
		if n.Spec.Role == swarm.NodeRoleManager && spec.Role == swarm.NodeRoleWorker {
			if err := checkDemote(c, tx, n); err != nil {
				return err
			}
		}
		if n.Spec.Role != swarm.NodeRoleManager && spec.Role == swarm.NodeRoleManager {
			if err := control.LabelsKnownTo(&tx.View, n.Features, "node "+control.NodeName(&tx.View, n.ID)+" does not know: upgrade shoal there before you promote it"); err != nil {
				return err
			}
		}
		if spec.Labels[api.StayLabel] == "true" {
			if err := control.LabelsKnown(&tx.View, map[string]string{api.StayLabel: "true"}, n.Spec.Labels); err != nil {
				return err
			}
		}
		n = api.Clone(n)
		n.Spec = spec
		return tx.Put(n)
	})
}

func meteredAsManager(s swarm.NodeSpec) bool {
	return s.Role == swarm.NodeRoleManager && s.Labels[api.MeteredLabel] == "true"
}

func meteredManager(what string) error {
	return control.Invalid("label %s=true of %s: a manager cannot be metered, as managers exchange heartbeats many times a second; leave the label out, or remove it first: shoal node update --label-rm %[1]s NODE", api.MeteredLabel, what)
}

// checkDemote rejects a demotion that would leave no manager or no quorum. The
// transaction depends on the other managers' objects, so that two concurrent demotions
// cannot leave none.
func checkDemote(c *control.Control, tx *store.Tx, n *api.Node) error {
	rest := RemainingManagers{Present: c.Members == nil || c.Members.Reachable(n.ID)}
	for o := range tx.Nodes.All() {
		if o.ID == n.ID || o.Spec.Role != swarm.NodeRoleManager {
			continue
		}
		tx.Check(o)
		rest.Managers++
		if c.Members == nil || c.Members.Reachable(o.ID) {
			rest.Reachable++
		}
	}
	if rest.Managers == 0 {
		return control.Invalid("attempting to demote the last manager of the swarm: node %s; promote another node first: shoal node promote NODE", cmp.Or(n.Description.Hostname, n.ID))
	}
	if !rest.HasQuorum() {
		return errdefs.ErrFailedPrecondition.WithMessage("can't remove member from the raft: this would result in a loss of quorum: " + rest.Describe())
	}
	return nil
}

// RemoveNode removes a node that has left or is lost. The orchestrator then replaces
// its tasks.
func RemoveNode(ctx context.Context, c *control.Control, ref string, force bool) error {
	awaitDemotion(ctx, c, ref)
	return c.Update(ctx, func(tx *store.Tx) error {
		n, err := control.FindNode(&tx.View, ref)
		if err != nil {
			return err
		}
		if n.Spec.Role == swarm.NodeRoleManager || n.Role == swarm.NodeRoleManager {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"node %s is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal: shoal node demote %s", n.ID, ref))
		}
		if !force && n.Status.State != swarm.NodeStateDown {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"node %s is not down and can't be removed: run 'shoal swarm leave' on %s, or stop its daemon, and try again once it is DOWN; --force removes it as it is, and replaces its tasks", n.ID, cmp.Or(n.Description.Hostname, n.ID)))
		}
		if !force {
			if err := holdsNoVolume(&tx.View, n); err != nil {
				return err
			}
		}
		return tx.Delete(api.KindNode, n.ID)
	})
}

// holdsNoVolume returns an error if a node is the home of volumes with data. Without the node, these would
// fail over to older replicas, or lose their data.
func holdsNoVolume(v *store.View, n *api.Node) error {
	var names []string
	for vol := range v.Volumes.All() {
		if vol.Home == n.ID && vol.Created && vol.State != api.VolumeRemoving {
			names = append(names, vol.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	if most := 5; len(names) > most {
		names = append(names[:most], fmt.Sprintf("%d more", len(names)-most))
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"node %s has the data of volume %s. If the machine still has the data, start it or join it again, and shoal finds the data. "+
			"If the machine is lost, add --force: volumes then fail over to their volume replicas, without the latest writes, or wait for a restore",
		cmp.Or(n.Description.Hostname, n.ID), strings.Join(names, ", ")))
}

// demotionTime is how long a removal waits for a demotion in progress.
const demotionTime = 10 * time.Second

// awaitDemotion waits until a demoted node has been removed from raft, so that a client
// can demote a node and remove it right after.
func awaitDemotion(ctx context.Context, c *control.Control, ref string) {
	ctx, cancel := context.WithTimeout(ctx, demotionTime)
	defer cancel()
	feed := c.Store.Watch(api.KindNode)
	defer feed.Close()
	for {
		n, err := control.FindNode(c.View(), ref)
		if err != nil || n.Spec.Role != swarm.NodeRoleWorker || n.Role != swarm.NodeRoleManager {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-feed.Ready():
			feed.Take()
		}
	}
}

func normalizeAvailability(a *swarm.NodeAvailability) error {
	if *a == "" {
		*a = swarm.NodeAvailabilityActive
	}
	if !control.OneOf(*a, swarm.NodeAvailabilityActive, swarm.NodeAvailabilityPause, swarm.NodeAvailabilityDrain) {
		return control.Invalid("invalid Availability: %q: --availability must be active, pause or drain", *a)
	}
	return nil
}

func dockerNode(c *control.Control, n *api.Node) swarm.Node {
	out := swarm.Node{
		ID:          n.ID,
		Meta:        n.Docker(),
		Spec:        n.Spec,
		Description: n.Description,
		Status:      n.Status,
	}
	if out.Spec.Labels == nil {
		out.Spec.Labels = map[string]string{}
	}
	if n.Role == swarm.NodeRoleManager {
		out.ManagerStatus = &swarm.ManagerStatus{Addr: n.OuterAddr(), Reachability: swarm.ReachabilityUnknown}
		if c.Members != nil {
			out.ManagerStatus.Leader = c.Members.Leader() == n.ID
			out.ManagerStatus.Reachability = swarm.ReachabilityUnreachable
			if c.Members.Reachable(n.ID) {
				out.ManagerStatus.Reachability = swarm.ReachabilityReachable
			}
		}
	}
	return out
}
