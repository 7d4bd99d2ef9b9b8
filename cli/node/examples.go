package node

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	dfExamples = []command.Example{
		{Purpose: "Show the disk usage of each node", Command: "shoal df"},
		{Purpose: "Find the services that fill the disk of one node", Command: "shoal df --services --filter node=node2"},
		{Purpose: "Print sizes in bytes", Command: "shoal df --format '{{.Node}} {{.Raw.UsedBytes}}'"},
	}
	doctorExamples = []command.Example{
		{Purpose: "Show the problems and how to fix them", Command: "shoal doctor"},
		{Purpose: "Also list the checks that passed, and what the loss of a server would do to each stack", Command: "shoal doctor --all"},
	}
	infoExamples = []command.Example{
		{Purpose: "Show the state of this node", Command: "shoal info"},
		{Purpose: "Print this node's ID", Command: "shoal info --format '{{.Swarm.NodeID}}'"},
	}
	demoteExamples = []command.Example{
		{Purpose: "Turn a manager into a worker", Command: "shoal node demote node3"},
	}
	inspectExamples = []command.Example{
		{Purpose: "Show a summary of this node", Command: "shoal node inspect --pretty self"},
		{Purpose: "Print the labels of a node", Command: "shoal node inspect -f '{{json .Spec.Labels}}' node2"},
	}
	listExamples = []command.Example{
		{Purpose: "List all nodes", Command: "shoal node ls"},
		{Purpose: "List only the managers", Command: "shoal node ls --filter role=manager"},
	}
	promoteExamples = []command.Example{
		{Purpose: "Add two managers, so that one of three may fail", Command: "shoal node promote node2 node3"},
	}
	tasksExamples = []command.Example{
		{Purpose: "List the tasks that should run on a node", Command: "shoal node ps --filter desired-state=running node2"},
	}
	removeExamples = []command.Example{
		{Purpose: "Retire a server: move its tasks and data, make it leave, and remove it", Command: "shoal node rm --drain node3"},
		{Purpose: "Remove a node that has left the cluster", Command: "shoal node rm node3"},
	}
	updateExamples = []command.Example{
		{Purpose: "Move all tasks off a node before maintenance", Command: "shoal node update --availability drain --wait node2"},
		{Purpose: "Let the node run tasks again", Command: "shoal node update --availability active node2"},
		{Purpose: "Add a label for placement constraints", Command: "shoal node update --label-add zone=east node2"},
	}
	rebalanceExamples = []command.Example{
		{Purpose: "Show which tasks would move", Command: "shoal rebalance --dry-run"},
		{Purpose: "Spread one service after adding a node", Command: "shoal rebalance web"},
	}
	topExamples = []command.Example{
		{Purpose: "Watch all services", Command: "shoal top"},
		{Purpose: "Watch the tasks of one service", Command: "shoal top web"},
		{Purpose: "Print the nodes once, sorted by memory", Command: "shoal top --nodes --no-stream --sort memory"},
	}
)
