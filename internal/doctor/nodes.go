package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxNodes limits how many nodes are listed individually.
const maxNodes = 10

// nodes evaluates the managers' information about all nodes. On a worker the list is empty.
func (f *findings) nodes(all []Node, now time.Time) {
	if len(all) == 0 {
		return
	}
	ready, named := 0, 0
	for _, n := range all {
		if n.Ready {
			ready++
		}
		var one findings
		one.node(n, now)
		one.nodeWarnings(n)
		if len(one) > 0 {
			if named++; named <= maxNodes {
				*f = append(*f, one...)
			}
		}
	}
	if named > maxNodes {
		f.warn(CheckNodes, fmt.Sprintf("%d more", named-maxNodes), "these nodes also have problems", `see "shoal node ls"`)
	}
	if named == 0 {
		f.ok(CheckNodes, fmt.Sprintf("%d of %d nodes", ready, len(all)), "are Ready")
	}
}

// removalCommands returns the shoal commands that remove the node from the cluster, for use in advice.
func (n Node) removalCommands() string {
	command := "shoal node rm --force"
	if n.Down { // Without --force, the command names the data that would be lost.
		command = "shoal node rm"
	}
	remove := fmt.Sprintf(`"%s %s" on a manager that has a quorum`, command, n.Name)
	if n.Manager {
		return fmt.Sprintf(`"shoal node demote %s", then %s`, n.Name, remove)
	}
	return remove
}

func (f *findings) node(n Node, now time.Time) {
	const restartEngine = `restart the Docker engine on that node ("systemctl restart docker"); run "shoal doctor" on that node for details`
	switch {
	case !n.Removal.IsZero() && n.Kept != "":
		f.fail(CheckNodes, n.Name, "the node is Down, but will not be removed automatically despite its label "+api.RemoveAfterLabel+": "+n.Kept,
			fmt.Sprintf(`start the node again; if it is permanently lost, run %s`, n.removalCommands()))
	case !n.Removal.IsZero():
		when := "as soon as the leader has been able to reach the other nodes for a minute"
		if n.Removal.After(now) {
			when = "in " + formatDuration(n.Removal.Sub(now).Round(time.Second))
		}
		f.warn(CheckNodes, n.Name, "the node is Down, and will be removed "+when,
			fmt.Sprintf(`no action is needed if the node is permanently lost; to keep the node, run "shoal node update --label-rm %s %s"`, api.RemoveAfterLabel, n.Name))
	case n.Left:
		f.warn(
			CheckNodes,
			n.Name,
			"the node has left the cluster and is still listed",
			fmt.Sprintf(`run "shoal node rm %s" to remove the node from the list`, n.Name),
		)
	case n.Down:
		text := "is Down"
		if !n.DownSince.IsZero() {
			text += " for " + formatDuration(now.Sub(n.DownSince).Round(time.Second))
		}
		if n.Message != "" {
			text += ": " + oneLine(n.Message)
		}
		todo := `make sure that the node's host is up and its daemon is running ("systemctl status shoal"), and run "shoal doctor" on that node; if the node is permanently lost, run ` +
			n.removalCommands()
		if n.NoEngine {
			todo = restartEngine
		}
		f.fail(CheckNodes, n.Name, text, todo)
	case !n.Ready:
		f.warn(CheckNodes, n.Name, "the node is neither Ready nor Down: it has not contacted the leader yet", "run this check again in a moment")
	case n.NoEngine:
		f.warn(CheckNodes, n.Name, "the node gets no new tasks: "+oneLine(n.Message), restartEngine)
	case n.Conflict != "":
		f.conflict(n.Name, n.Conflict)
	case len(n.HoldsUp) > 0:
		f.warn(
			CheckNodes,
			n.Name,
			fmt.Sprintf("the node is %s, but could run unschedulable tasks of these services: %s", n.Closed, strings.Join(n.HoldsUp, ", ")),
			fmt.Sprintf(
				`run "shoal node update --availability active %s", or run "shoal explain %s" to see why the other nodes cannot run the tasks`,
				n.Name,
				n.HoldsUp[0],
			),
		)
	case n.Staying > 0:
		f.warn(
			CheckNodes,
			n.Name,
			fmt.Sprintf("the node is drained, but %d of its tasks have not moved to other nodes yet", n.Staying),
			fmt.Sprintf(
				`the tasks may be about to move: run this check again; "shoal node ps %s" lists the tasks, and "shoal explain SERVICE" shows why other nodes cannot run a task`,
				n.Name,
			),
		)
	}
}

// nodeWarnings reports problems that a node can have regardless of its state.
func (f *findings) nodeWarnings(n Node) {
	if n.Flapping {
		f.warn(CheckNodes, n.Name, "the node is flapping: "+api.FlappingReason()+"; new tasks prefer other nodes",
			fmt.Sprintf(`check the node's network and its connection to the leader; the warning clears after %.0f minutes without an outage`, api.FlapWindow.Minutes()))
	}
	if n.Duplicate != "" {
		f.warn(
			CheckNodes,
			n.Name,
			"the node was cloned: "+n.Duplicate,
			`on the machine that was refused, run "shoal swarm leave", then join it as a new node; "shoal doctor" on that machine also explains how it can take over the node's identity`,
		)
	}
}

// Refused returns the only finding for a machine that the cluster rejected because another machine has the
// same node identity. file is the path of the file that records the rejection.
func Refused(reason, file string) []Finding {
	var f findings
	f.fail(
		CheckCluster,
		"identity",
		reason,
		fmt.Sprintf(
			`to make this machine a new node, run "shoal swarm leave" here, then "shoal swarm join"; named volumes are kept. If the other machine is permanently lost, this machine can take over the node's identity: remove %s and restart the daemon`,
			file,
		),
	)
	return f
}

// conflict reports that the leader rejects an IP address or a key of a node. The leader's message ends with
// advice on how to fix the conflict.
func (f *findings) conflict(name, message string) {
	problem, todo, _ := strings.Cut(message, ": ")
	f.fail(CheckNodes, name, "the node's "+problem+", so other nodes may not be able to reach its tasks", todo)
}
