package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

const (
	// dataPause is the least time between two requests for the node's data. The leader looks at all volumes for each answer.
	dataPause = 500 * time.Millisecond
	// failingLimit is how long a drain waits for data whose transfers fail. The leader makes at least two attempts in that time.
	failingLimit = 3 * time.Minute
)

// dataWait follows the volume replicas, restore points and images that the leader moves off a drained node.
type dataWait struct {
	cli  *command.CLI
	node swarm.Node
	// shown has the lines that were printed.
	shown map[string]bool
	// failingSince has, by description, when the first failure of a transfer was seen.
	failingSince map[string]time.Time
}

// awaitData waits until all data that can move has left a drained node, and returns the data that stays. That includes
// data whose transfers keep failing.
func awaitData(ctx context.Context, cli *command.CLI, node swarm.Node) (staying []api.HeldData, _ error) {
	w := dataWait{cli: cli, node: node, shown: map[string]bool{}, failingSince: map[string]time.Time{}}
	name := visible.Text(node.Description.Hostname)
	for changes := cli.Cluster().Changes(); ; {
		now, _, err := cli.Client.NodeInspectWithRaw(ctx, node.ID)
		if err == nil && now.Spec.Availability != swarm.NodeAvailabilityDrain {
			return nil, fmt.Errorf("node %s is no longer being drained: its availability is %q", name, now.Spec.Availability)
		}
		var held []api.HeldData
		if err == nil {
			held, err = cli.Cluster().NodeData(ctx, node.ID)
		}
		switch {
		case err == nil && !w.show(held):
			return held, nil
		case err == nil, ctx.Err() != nil:
		case errdefs.IsNotFound(err), errdefs.IsNotImplemented(err), errdefs.IsPermissionDenied(err), changes.Failed() > command.UnreachableFor:
			return nil, err
		}
		var due time.Time
		if slices.ContainsFunc(held, func(h api.HeldData) bool { return h.Kind == api.HeldBuiltImage }) {
			due = time.Now().Add(dataPause) // The cluster state does not say which nodes have an image.
		}
		if !notify.Sleep(ctx, dataPause) || !changes.WaitUntil(ctx, due) {
			fmt.Fprintf(cli.Out, "The data of node %s keeps moving in the background. Repeat the command to continue.\n", name)
			return nil, command.ErrInterrupted
		}
	}
}

// show prints what has changed, and reports whether any data is still moving.
func (w *dataWait) show(all []api.HeldData) (isMoving bool) {
	for _, held := range all {
		// Only a request moves a volume. Those requests come before this wait.
		if held.Obstacle != "" || held.Kind == api.HeldVolume {
			continue
		}
		w.print("drain: moving " + held.Description + " to another node")
		if held.Problem == "" {
			delete(w.failingSince, held.Description)
			isMoving = true
			continue
		}
		w.print("drain: " + held.Description + " has not moved yet: " + held.Problem)
		if _, isKnown := w.failingSince[held.Description]; !isKnown {
			w.failingSince[held.Description] = time.Now()
		}
		isMoving = isMoving || time.Since(w.failingSince[held.Description]) < failingLimit
	}
	return isMoving
}

func (w *dataWait) print(line string) {
	if !w.shown[line] {
		w.shown[line] = true
		fmt.Fprintln(w.cli.Out, visible.Text(line))
	}
}

// failedTransfer returns an error for the first data that stays on a node only because its transfers have failed.
func failedTransfer(node swarm.Node, staying []api.HeldData) error {
	i := slices.IndexFunc(staying, func(held api.HeldData) bool { return held.Obstacle == "" && held.Problem != "" })
	if i < 0 {
		return nil
	}
	return fmt.Errorf("%s has not moved off node %s: %s; the node is drained, and the cluster keeps trying: fix the cause, and repeat the command",
		staying[i].Description, node.Description.Hostname, staying[i].Problem)
}

// awaitDrainedData is the last step of a drain that moves volumes. Data that no other node can take is no error.
func awaitDrainedData(ctx context.Context, cli *command.CLI, node swarm.Node) error {
	staying, err := awaitData(ctx, cli, node)
	if errdefs.IsNotImplemented(err) { // The drain itself has succeeded.
		cli.Warnf(`cannot wait for the volume replicas of node %s, so check them with "shoal volume ls": %v`, node.Description.Hostname, err)
		return nil
	}
	if err != nil {
		return err
	}
	for _, held := range staying {
		switch {
		case held.Obstacle != "":
			cli.Warnf("%s stays on node %s: %s", held.Description, node.Description.Hostname, held.Obstacle)
		case held.Kind == api.HeldVolume:
			cli.Warnf("%s stays on node %s", held.Description, node.Description.Hostname)
		}
	}
	return failedTransfer(node, staying)
}
