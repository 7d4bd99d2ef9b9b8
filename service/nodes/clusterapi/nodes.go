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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Nodes returns the nodes that match the filters.
func Nodes(c *control.Control, f filters.Args) ([]swarm.Node, error) {
	return listNodes(c, f, dockerNode)
}

// NodesWithReasons is like Nodes, and adds the reason for the status of each node.
func NodesWithReasons(c *control.Control, f filters.Args) ([]api.NodeWithReason, error) {
	return listNodes(c, f, dockerNodeWithReason)
}

func listNodes[T any](c *control.Control, f filters.Args, convert func(*control.Control, *api.Node) T) ([]T, error) {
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
	nodes := []T{}
	for n := range c.View().Nodes.All() {
		if control.AnyPrefix(f, "name", n.Description.Hostname) && control.AnyPrefix(f, "id", n.ID) &&
			control.AllLabels(f, "label", n.Description.Engine.Labels) && control.AllLabels(f, "node.label", n.Spec.Labels) &&
			control.AnyValue(f, "role", func(r string) bool { return strings.EqualFold(r, string(n.Spec.Role)) }) &&
			// A node gets its certificate when it joins, so no node's membership is ever pending.
			control.AnyValue(f, "membership", func(m string) bool { return strings.EqualFold(m, "accepted") }) {
			nodes = append(nodes, convert(c, n))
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
		if !c.Store.SameSpecSince(n, version) {
			return control.ErrOutOfSequence
		}
		// Reject a manager with a metered network link only if this update creates that combination. Earlier
		// releases accepted any label, so a manager may already be labeled as metered.
		if meteredAsManager(spec) && !meteredAsManager(n.Spec) {
			return meteredManager("node " + control.NodeName(&tx.View, n.ID))
		}
		if n.Spec.Role == swarm.NodeRoleManager && spec.Role == swarm.NodeRoleWorker {
			if err := checkDemote(c, tx, n); err != nil {
				return err
			}
		}
		if n.Spec.Role != swarm.NodeRoleManager && spec.Role == swarm.NodeRoleManager {
			if err := checkPromote(&tx.View, n); err != nil {
				return err
			}
		}
		n = api.Clone(n)
		n.Spec = spec
		// Making the node active or promoting it cancels "node rm --drain".
		n.Retiring = n.Retiring && spec.Availability == swarm.NodeAvailabilityDrain && spec.Role == swarm.NodeRoleWorker
		return tx.Put(n)
	})
}

// checkPromote returns an error if a node's version of shoal is too old for a manager of this cluster.
func checkPromote(v *store.View, n *api.Node) error {
	name := control.NodeName(v, n.ID)
	if n.IsTooOld() {
		return errdefs.ErrFailedPrecondition.WithMessage("node " + name + " cannot become a manager: " + api.TooOld)
	}
	return control.CheckManagerVersion(v, api.VersionOf(n.Features), "upgrade shoal on node "+name+" before you promote it")
}

func meteredAsManager(s swarm.NodeSpec) bool {
	return s.Role == swarm.NodeRoleManager && parse.IsTrue(s.Labels[api.MeteredLabel])
}

func meteredManager(what string) error {
	return control.Invalid("label %s=true of %s: a manager cannot be metered (on a connection with limited data), because "+
		"managers exchange heartbeats many times a second; omit the label, or remove it first: shoal node update --label-rm %[1]s NODE", api.MeteredLabel, what)
}

// checkDemote rejects a demotion that would leave the cluster without a manager or without a quorum. The
// transaction depends on the other managers' node objects, so that two concurrent demotions cannot remove the
// last two managers.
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
		return control.Invalid(
			"attempting to demote the last manager of the swarm: node %s; promote another node first: shoal node promote NODE",
			cmp.Or(n.Description.Hostname, n.ID),
		)
	}
	if !rest.HasQuorum() {
		return errdefs.ErrFailedPrecondition.WithMessage("can't remove member from the raft: this would result in a loss of quorum: " + rest.Describe())
	}
	return nil
}

// RemoveNode removes a node that has left the cluster or has failed. The orchestrator then replaces the node's tasks.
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
				"node %s is not down and can't be removed: run 'shoal swarm leave' on %s, or stop its daemon, and try again once "+
					"the node is DOWN; --drain moves its tasks and data and makes it leave; "+
					"--force removes the node anyway and replaces its tasks", n.ID, cmp.Or(n.Description.Hostname, n.ID)))
		}
		if !force {
			if err := checkRemovalOfData(c, &tx.View, n); err != nil {
				return err
			}
			if err := delayFailovers(tx, n.ID, c.Now()); err != nil {
				return err
			}
		}
		return tx.Delete(api.KindNode, n.ID)
	})
}

// delayFailovers keeps the volumes of a removed node from failing over to older data at once. The machine may only be
// about to join again.
func delayFailovers(tx *store.Tx, nodeID string, now time.Time) error {
	for _, vol := range slices.Collect(tx.Volumes.All()) {
		if vol.Home != nodeID {
			continue
		}
		vol = api.Clone(vol)
		vol.HomeRemovedAt = now.UTC()
		if err := tx.Put(vol); err != nil {
			return err
		}
	}
	return nil
}

// demotionTime is how long the removal of a node waits for the node's demotion to finish.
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
	status, _ := n.StatusWithWarnings()
	out := swarm.Node{
		ID:            n.ID,
		Meta:          n.Docker(),
		Spec:          n.Spec,
		Description:   n.Description,
		Status:        status,
		ManagerStatus: c.ManagerStatus(n),
	}
	if out.Spec.Labels == nil {
		out.Spec.Labels = map[string]string{}
	}
	return out
}

// dockerNodeWithReason converts a node to the Docker API format, and adds the reason for the node's status.
func dockerNodeWithReason(c *control.Control, n *api.Node) api.NodeWithReason {
	out := api.NodeWithReason{Node: dockerNode(c, n), ShoalVersion: n.ShoalVersion()}
	if status, reason := n.StatusWithWarnings(); status.Message != "" {
		out.Reason = &reason
	}
	return out
}
