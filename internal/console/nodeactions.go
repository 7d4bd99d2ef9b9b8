package console

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// nodeActions returns the buttons of a node's page.
func nodeActions() map[string]action {
	const update = "update node"
	return map[string]action{
		"activate": {needs: update, label: "Activate", command: "node update --availability active {node}", run: activateNode},
		"manager":  {needs: update, label: "Promote to manager", command: "node promote {node}", run: setRole(swarm.NodeRoleManager)},
		"drain": {
			needs: update, label: "Drain", command: "node update --availability drain {node}", run: drainNode, style: danger,
			title: "Drain {node}?", ask: "The node's tasks move to other nodes, and it gets no new tasks until you activate it.",
			plan: planDrain,
		},
		"worker": {
			needs: update, label: "Demote to worker", command: "node demote {node}", run: setRole(swarm.NodeRoleWorker), style: danger,
			title: "Demote {node} to a worker?",
			ask: "The node will no longer keep a copy of the cluster state, and cannot serve this console. " +
				"Make sure that enough managers remain.",
		},
		"forget": {
			needs: "remove node", label: "Remove from the swarm", command: "node rm {node}", run: removeNode, style: danger,
			title: "Remove {node} from the swarm?", ask: "Tasks assigned to this node move to other nodes.", next: "nodes",
		},
	}
}

// planDrain warns of the services that a drain would stop, or would separate from their data.
func planDrain(v *visit, c *confirmation) error {
	warn := func(text string) { c.Warnings = append(c.Warnings, text) }
	return warnOfDrain(v.Context(), manage.Client{Docker: v.conn, Cluster: v.cluster, OnWarning: warn}, c.Fields.Get("node"))
}
