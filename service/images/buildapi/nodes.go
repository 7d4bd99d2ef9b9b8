package buildapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// buildersOf returns the nodes that may build a service's image. These are the nodes that may run its tasks,
// so that its source code and secrets reach no other node, except for build nodes. The nodes need not be ready, because a new leader
// does not know their state yet.
func buildersOf(v *store.View, constraints []string) ([]*api.Node, error) {
	parsed, err := scheduler.ParseConstraints(constraints)
	if err != nil {
		return nil, control.Invalid("%v", err)
	}
	var nodes []*api.Node
	why := "all nodes are paused or drained"
	if len(constraints) > 0 {
		why = "no active node meets the service's constraints: " + strings.Join(constraints, ", ")
	}
	for n := range v.Nodes.All() {
		if n.Spec.Availability == swarm.NodeAvailabilityActive && scheduler.Allow(parsed, n) && n.Description.Platform.OS != "" {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 {
		return nil, control.Invalid("no node can build: %s", why)
	}
	return nodes, nil
}

func platformOf(n *api.Node) string {
	system, arch := api.SplitPlatform(n.Description.Platform.OS + "/" + n.Description.Platform.Architecture)
	return system + "/" + arch
}

func runs(n *api.Node, platform string) bool {
	system, arch := api.SplitPlatform(platform)
	return platformOf(n) == system+"/"+arch
}

func ready(n *api.Node) bool { return n.Status.State == swarm.NodeStateReady && !n.NoEngine }

// platforms returns the platforms to build for, and the requested platforms that are skipped. Builds never
// use emulation, because an image for a platform that no node has could not run anyway. A platform whose
// nodes are all down is skipped if other nodes are up.
func platforms(nodes []*api.Node, wanted []string) (build, skipped []string, err error) {
	if up := slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { return n.Status.State == swarm.NodeStateDown }); len(up) > 0 {
		nodes = up
	}
	var have []string
	for _, n := range nodes {
		have = append(have, platformOf(n))
	}
	slices.Sort(have)
	if have = slices.Compact(have); len(wanted) == 0 {
		return have, nil, nil
	}
	for _, platform := range wanted {
		i := slices.IndexFunc(nodes, func(n *api.Node) bool { return runs(n, platform) })
		switch {
		case i < 0:
			skipped = append(skipped, platform)
		// Nodes do not report their CPU variant, so build only once per OS and architecture.
		case !slices.ContainsFunc(build, func(other string) bool { return runs(nodes[i], other) }):
			build = append(build, platform)
		}
	}
	if len(build) == 0 {
		return nil, nil, control.Invalid("no node for this service has platform %s: the nodes have %s", strings.Join(wanted, " or "), strings.Join(have, ", "))
	}
	return build, skipped, nil
}

// choose selects the node that runs a build.
func choose(ctx context.Context, c *control.Control, v *store.View, r *api.BuildRequest) (nodeID string, err error) {
	nodes, err := buildersOf(v, r.Constraints)
	if err != nil {
		return "", err
	}
	if nodes = slices.DeleteFunc(nodes, func(n *api.Node) bool { return !runs(n, r.Platform) }); len(nodes) == 0 {
		return "", control.Invalid("no node for this service has platform %q", r.Platform)
	}
	dedicated := buildNodes(v, r.Platform)
	nodes = slices.DeleteFunc(nodes, func(n *api.Node) bool { return slices.Contains(dedicated, n) })
	if nodes, err = keepTag(ctx, c, v, r, append(nodes, dedicated...)); err != nil {
		return "", err
	}
	holders, err := resolveBases(ctx, c, v, r)
	if err != nil {
		return "", err
	}
	// A deployment must still work while the build nodes are down, so the service's own nodes come next.
	for _, isBuildNode := range []bool{true, false} {
		group := slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { return n.IsBuildNode() != isBuildNode })
		group = preferHolders(group, holders)
		var ids []string
		for _, n := range group {
			if ready(n) {
				ids = append(ids, n.ID)
			}
		}
		if n := best(group, contextUses(ctx, c, r, ids)); n != nil {
			return n.ID, nil
		}
	}
	return "", errdefs.ErrUnavailable.WithMessage("no node for this service with platform " + r.Platform + " responds")
}

// buildNodes returns the nodes that an administrator has chosen for builds. Their availability does not matter, because
// draining a build node is the way to keep tasks off it. A node that is about to reboot would interrupt the build.
func buildNodes(v *store.View, platform string) (nodes []*api.Node) {
	for n := range v.Nodes.All() {
		if n.IsBuildNode() && !n.Rebooting && runs(n, platform) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// reconnectTime is how long nodes need to connect to a new leader.
const reconnectTime = 3 * time.Second

// contextUses asks nodes when they last built from a build context. If no responding node has used the
// context, it waits briefly for the other nodes, because after a leader change the node that has the files
// cached may still be connecting.
func contextUses(ctx context.Context, c *control.Control, r *api.BuildRequest, nodeIDs []string) (uses map[string]time.Time) {
	if len(nodeIDs) == 0 {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, reconnectTime)
	defer cancel()
	notify.Until(waiting, reconnectTime/6, func() bool {
		uses = c.Builders.ContextUses(ctx, r.Stack, r.Context, nodeIDs)
		return len(uses) == len(nodeIDs) || slices.ContainsFunc(nodeIDs, func(id string) bool { return !uses[id].IsZero() })
	})
	return uses
}

// best selects a build node among the nodes that responded. It prefers the node that most recently built from
// the same context, because that node has the files and layers cached. Next it prefers workers, because
// managers must keep up with raft. Then it prefers the node with the most resources.
func best(nodes []*api.Node, uses map[string]time.Time) *api.Node {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { _, answered := uses[n.ID]; return !answered })
	if len(nodes) == 0 {
		return nil
	}
	worker := func(n *api.Node) int {
		if n.Role == swarm.NodeRoleManager {
			return 0
		}
		return 1
	}
	return slices.MaxFunc(nodes, func(a, b *api.Node) int {
		x, y := a.Description.Resources, b.Description.Resources
		return cmp.Or(uses[a.ID].Compare(uses[b.ID]), cmp.Compare(worker(a), worker(b)),
			cmp.Compare(x.NanoCPUs, y.NanoCPUs), cmp.Compare(x.MemoryBytes, y.MemoryBytes), cmp.Compare(a.ID, b.ID))
	})
}
