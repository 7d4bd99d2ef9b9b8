package stack

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/volume"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// showRollback is the dry run of "stack rollback". With data, the plan has a question that names the volumes.
func showRollback(ctx context.Context, cli *command.CLI, in command.Input, options deploy.Options) error {
	plan, err := newPrinter(cli, in).deployer().PlanRollback(ctx, in.Args[0], flags.Get[uint64](in.Set, "to"), options)
	if err != nil {
		return err
	}
	page := changesPage(plan, "")
	page.Line("%s", volume.DryRunNote)
	if err := cli.PrintMarked(page.String()); err != nil {
		return err
	}
	return plan.Refused()
}

// limitTo leaves only the services of a removal, and the volumes that they use.
func (v *projectVolumes) limitTo(what Removal) {
	if what.Services == nil {
		return
	}
	maps.DeleteFunc(v.services, func(name string, _ bool) bool { return !slices.Contains(what.Services, name) })
	v.all = slices.DeleteFunc(v.all, func(status api.VolumeStatus) bool {
		isUsed := slices.ContainsFunc(status.Services, func(name string) bool { return v.services[name] })
		return !isUsed || what.OnlyAnonymous && !api.IsAnonymousVolume(status.Labels)
	})
}

// toRemove returns the names of the volumes that a removal deletes.
func (v *projectVolumes) toRemove(in command.Input, what Removal) (names []string) {
	for _, status := range v.all {
		isRemoved := in.Bool("volumes") && v.whyKept(status) == ""
		if in.Changed("preview") && what.Services == nil {
			isRemoved = status.Type == api.DataProjectFiles || api.IsPreviewVolume(v.stack, status.Name)
		}
		if isRemoved {
			names = append(names, status.Name)
		}
	}
	return names
}

func fateOfVolumes(in command.Input) string {
	if in.Bool("purge") {
		return "deleted permanently"
	}
	return "moved to the trash"
}

// announceVolumes names the volumes of a removal before the first service stops.
func announceVolumes(cli *command.CLI, in command.Input, names []string) {
	if len(names) > 0 && !in.Bool("quiet") {
		_, _ = fmt.Fprintf(cli.Out, "These volumes will be %s: %s\n", fateOfVolumes(in), strings.Join(names, ", "))
	}
}

// showRemoval is the dry run of Down.
func showRemoval(cli *command.CLI, in command.Input, what Removal, v *projectVolumes) error {
	if in.Bool("volumes") && v.listErr != nil {
		return v.listErr
	}
	var page format.Page
	for _, name := range slices.Sorted(maps.Keys(v.services)) {
		page.Line("Service %s would be removed", name)
	}
	if what.Services == nil {
		page.Line("The networks, secrets and configs of stack %s would be removed", v.stack)
	}
	removed := v.toRemove(in, what)
	for _, status := range v.all {
		switch why := v.whyKept(status); {
		case slices.Contains(removed, status.Name):
			page.Line("Volume %s would be %s", status.Name, fateOfVolumes(in))
		case why != "" && in.Bool("volumes"):
			page.Line("Volume %s would be kept: %s", status.Name, why)
		default:
			page.Line("Volume %s would be kept", status.Name)
		}
	}
	page.Line("%s", volume.DryRunNote)
	return cli.PrintMarked(page.String())
}
