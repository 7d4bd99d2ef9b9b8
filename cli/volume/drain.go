package volume

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"shoal/cli/command"
	"shoal/internal/api"
)

// BeforeDrain deals with the volumes whose home is about to be drained: their services would stop, and wait
// for it. With move, they go to other nodes; with offer, a user at a terminal is asked; else there is a warning.
func BeforeDrain(ctx context.Context, cli *command.CLI, nodeID, node string, move, offer bool) error {
	left, err := homedAt(ctx, cli, nodeID)
	if errdefs.IsNotFound(err) || err != nil && !move {
		return nil // an older leader, or a caller who may drain, but not see services
	}
	if err != nil {
		return err
	}
	var names, services []string
	for _, s := range left {
		if len(s.Services) > 0 {
			names, services = append(names, s.Name), append(services, s.Services...)
		}
	}
	if slices.Sort(services); !move && len(names) > 0 {
		what := fmt.Sprintf("Node %s has the data of volume %s, so service %s cannot run elsewhere.", node, strings.Join(names, ", "), strings.Join(slices.Compact(services), ", "))
		if !offer || !cli.AtTerminal() {
			fmt.Fprintln(cli.Err, what+` It waits until the node is active again, or "shoal volume move" has moved the data.`)
			return nil
		}
		if move, err = cli.Confirm(what + " Move the node's volumes first?"); err != nil {
			return err
		}
	}
	for move && len(left) > 0 { // each move may take several along
		if err := start(ctx, cli, base+"/move", api.VolumeMove{Names: []string{left[0].Name}, All: true}, false); err != nil {
			return fmt.Errorf("%w; node %s is not drained", err, node)
		}
		if left, err = homedAt(ctx, cli, nodeID); err != nil {
			return err
		}
	}
	return nil
}

func homedAt(ctx context.Context, cli *command.CLI, nodeID string) (all []api.VolumeStatus, err error) {
	err = cli.Ask(ctx, http.MethodGet, base, nil, &all)
	return slices.DeleteFunc(all, func(s api.VolumeStatus) bool { return s.NodeID != nodeID || s.State == string(api.VolumeRemoving) }), err
}
