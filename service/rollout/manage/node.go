package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// ChangeNode applies change to a node's current spec, and updates the node if change returns true. It retries on
// conflicts: the managers may update the node at the same time, as they do while its role changes.
func (c Client) ChangeNode(
	ctx context.Context, name string, change func(*swarm.NodeSpec) (do bool, err error),
) (node swarm.Node, err error) {
	err = observe.Retry(func() error {
		if node, _, err = c.Docker.NodeInspectWithRaw(ctx, name); err != nil {
			return err
		}
		do, err := change(&node.Spec)
		if err != nil || !do {
			return err
		}
		return c.Docker.NodeUpdate(ctx, node.ID, node.Version, node.Spec)
	})
	return node, err
}

// SetRole promotes or demotes a node. It returns Docker's message about the result.
func (c Client) SetRole(ctx context.Context, name string, role swarm.NodeRole) (message string, err error) {
	already := false
	node, err := c.ChangeNode(ctx, name, func(n *swarm.NodeSpec) (bool, error) {
		already = n.Role == role
		n.Role = role
		return !already, nil
	})
	switch {
	case err != nil:
		return "", err
	case already:
		return fmt.Sprintf("Node %s is already a %s.", node.ID, role), nil
	case role == swarm.NodeRoleManager:
		return fmt.Sprintf("Node %s promoted to a manager in the swarm.", name), nil
	}
	return fmt.Sprintf("Manager %s demoted in the swarm.", name), nil
}

// CheckDrain returns a node that is about to be drained, and its tasks. It warns about the data that these tasks leave
// behind. See also VolumesOn.
func (c Client) CheckDrain(ctx context.Context, name string) (swarm.Node, []swarm.Task, error) {
	node, _, err := c.Docker.NodeInspectWithRaw(ctx, name)
	if err != nil {
		return node, nil, err
	}
	// Ignore the error, because a caller may have permission to drain nodes but not to list tasks. With
	// --wait, the CLI reports the missing permission.
	tasks, _ := c.Docker.TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("node", node.ID))})
	c.warnOfData(ctx, tasks)
	return node, tasks, nil
}

// warnOfData warns about data of a node's tasks that the replacement tasks on other nodes will not have.
func (c Client) warnOfData(ctx context.Context, tasks []swarm.Task) {
	asked := map[string]bool{}
	for _, t := range tasks {
		writes := api.WritesMounts(&swarm.ServiceSpec{TaskTemplate: t.Spec})
		if asked[t.ServiceID] || !writes || !api.Before(t.DesiredState, swarm.TaskStateShutdown) {
			continue
		}
		asked[t.ServiceID] = true
		e, err := c.Cluster.Explain(ctx, t.ServiceID, endpoint.ExplainParams{})
		if err != nil {
			continue // the service may have been removed since
		}
		for _, note := range api.NotesWith(e.CodedNotes, api.ReasonDataLeftBehind, api.ReasonImageVolume) {
			c.warn(fmt.Sprintf("Warning: service %s: %s", e.Name, note.Text))
		}
	}
}

// VolumesOn returns the volumes whose home is the given node.
func (c Client) VolumesOn(ctx context.Context, nodeID string) ([]api.VolumeStatus, error) {
	all, err := c.Cluster.Volumes(ctx, endpoint.VolumeParams{})
	return slices.DeleteFunc(all, func(s api.VolumeStatus) bool { return s.NodeID != nodeID || s.State == string(api.VolumeRemoving) }), err
}

// PinsServices reports whether a volume keeps services on its home node during a drain.
func PinsServices(s api.VolumeStatus) bool {
	return len(s.Services) > 0 && !s.Unwritten && !s.Logs && !s.MovesOnDrain
}

// PinnedServices returns a sentence about the services that cannot leave a node because they use its volumes; "" if there
// are none.
func PinnedServices(node string, volumes []api.VolumeStatus) string {
	var names, services []string
	for _, s := range volumes {
		if PinsServices(s) {
			names = append(names, s.Name)
			services = append(services, s.Services...)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(services)
	return fmt.Sprintf("Node %s has the data of %s, so %s cannot run elsewhere.",
		node, namedList("volume", names), namedList("service", slices.Compact(services)))
}

// namedList returns a text such as "volume a" or "volumes a, b".
func namedList(noun string, names []string) string {
	if len(names) > 1 {
		noun += "s"
	}
	return noun + " " + strings.Join(names, ", ")
}

// PinnedServicesWait is appended to the warning about services that cannot leave a node because they use its
// volumes (see PinnedServices), if the node is drained without moving those volumes.
const PinnedServicesWait = ` The tasks wait until the node is active again, or "shoal volume move" has moved the data.`
