// Package volume has the commands for volumes that have a home.
package volume

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
)

const base = "/shoal/volumes"

func pathOf(name string) string { return base + "/" + url.PathEscape(name) }

// Commands are those of "shoal volume".
func Commands() []command.Spec {
	return append([]command.Spec{
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List the volumes of services", Arity: command.None, Run: runList,
			Flags: flags.Set{
				flags.Filters(`Provide filter values ("name", "node", "service" or "stack")`),
				flags.Text("format", "", format.Usage),
				flags.Bool("quiet", "q", "Only display names"),
				flags.Bool("trash", "", "List the data in the trash instead"),
			},
		},
		{Name: "inspect", Args: "VOLUME [VOLUME...]", Usage: "Display detailed information on one or more volumes", Flags: command.InspectFlags(), Arity: command.AtLeastOne, Run: runInspect},
		moveCommand(),
		{
			Name: "failover", Args: "VOLUME [NODE]", Usage: "Promote a volume replica after the volume's node has failed", Arity: upToTwo, Run: runFailover,
			Flags: flags.Set{flags.Bool("force", "f", "Promote the volume replica although the home node is not lost"), detachFlag()},
		},
		{
			Name: "update", Args: "VOLUME", Usage: "Change the settings of a volume, or say which node has its data", Arity: command.One, Flagged: true, Run: runUpdate,
			Flags: flags.Set{
				flags.Text("home", "", "Node whose volume of this name has the data; nothing is copied"),
				flags.Bool("force", "f", "With --home, also if that node has no data"),
				flags.Many("label-add", "", "list", `Add or update a label, such as "shoal.copies=2"`, parseLabel),
				flags.List("label-rm", "", "Remove a label"),
			},
		},
		{
			Name:  "confirm",
			Args:  "VOLUME [VOLUME...]",
			Usage: "Accept that a volume is now empty or far smaller than before",
			Arity: command.AtLeastOne,
			Run:   runConfirm,
		},
		undeleteCommand(),
		{Name: "cancel", Args: "VOLUME [VOLUME...]", Usage: "End the move, backup or restore of one or more volumes", Arity: command.AtLeastOne, Run: runCancel},
		{
			Name:    "rm",
			Aliases: []string{"remove"},
			Args:    "VOLUME [VOLUME...]",
			Usage:   "Delete volumes that no service mounts, with their volume replicas, or data in the trash",
			Arity:   command.AtLeastOne,
			Run:     runRemove,
			Flags: flags.Set{
				flags.Bool("force", "f", "Leave behind what nodes have that cannot delete it now"),
				flags.Bool("keep-data", "", "Remove only the volume replicas; the home node keeps the data as an ordinary volume"),
			},
		},
	}, backupCommands()...)
}

var upToTwo = command.Arity{Min: 1, Max: 2}

func limitFlag() *flags.Flag {
	return flags.Var("limit", "", "string", "How fast data is sent at most, such as 50MB/s", api.ParseBandwidth)
}

func detachFlag() *flags.Flag {
	return flags.Bool("detach", "d", "Exit immediately instead of waiting for the end")
}

func parseLabel(text string) ([2]string, error) {
	name, value, _ := strings.Cut(text, "=")
	if name == "" {
		return [2]string{}, errors.New("must be NAME=VALUE")
	}
	return [2]string{name, value}, nil
}

func runFailover(ctx context.Context, cli *command.CLI, in command.Input) error {
	m := api.VolumeMove{Names: in.Args[:1], Force: in.Bool("force")}
	if len(in.Args) > 1 {
		m.Node = in.Args[1]
	}
	return start(ctx, cli, base+"/failover", m, in.Bool("detach"))
}

func runUpdate(ctx context.Context, cli *command.CLI, in command.Input) error {
	change := api.VolumeChange{Home: in.Text("home"), Force: in.Bool("force"), RemoveLabels: in.List("label-rm"), AddLabels: map[string]string{}}
	for _, label := range flags.Get[[][2]string](in.Set, "label-add") {
		change.AddLabels[label[0]] = label[1]
	}
	return cli.Each(in.Args, func(name string) error { return cli.Ask(ctx, http.MethodPost, pathOf(name)+"/update", change, nil) })
}

func runCancel(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Each(in.Args, func(name string) error { return cli.Ask(ctx, http.MethodPost, pathOf(name)+"/cancel", nil, nil) })
}

// stopWait is how long a removal waits for the containers of a service that was just removed.
const stopWait = 30 * time.Second

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Each(in.Args, func(name string) error {
		if strings.HasPrefix(name, api.TrashPrefix) {
			return cli.Ask(ctx, http.MethodDelete, trashPathOf(name), nil, nil)
		}
		remove := func() error {
			return cli.Ask(ctx, http.MethodDelete, fmt.Sprintf("%s?force=%t&keep-data=%t", pathOf(name), in.Bool("force"), in.Bool("keep-data")), nil, nil)
		}
		if err := remove(); err != nil {
			return err
		}
		began := time.Now()
		return watch(ctx, cli, name, func(s *api.VolumeStatus) (bool, error) {
			switch {
			case s == nil || s.State != string(api.VolumeRemoving):
				return true, nil
			case s.Problem == "":
				return false, nil
			case strings.Contains(s.Problem, "in use by container") && time.Since(began) < stopWait:
				return false, nil
			case in.Bool("force"):
				return true, remove()
			}
			return true, fmt.Errorf("volume %s is not removed yet, and the swarm keeps trying: %s", name, s.Problem)
		})
	})
}
