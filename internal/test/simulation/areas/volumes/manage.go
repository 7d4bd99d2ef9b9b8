package volumes

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func (a *area) manageActions() []play.Action {
	return []play.Action{
		{Name: "volume-label", Weight: 2, Draw: a.drawLabel, Do: label},
		{Name: "volume-home", Weight: 1, Draw: drawHome, Do: setHome},
		{Name: "volume-confirm", Weight: 1, Draw: drawVolume, Do: func(r *play.Run, args story.Args) { run(r, "volume", "confirm", args.Get("volume")) }},
		{Name: "volume-look", Weight: 1, Draw: drawVolume, Do: look},
		{Name: "volume-undelete", Weight: 3, Draw: drawUndelete, Do: undelete},
		{Name: "trash-rm", Weight: 1, Draw: drawVolume, Do: removeFromTrash},
		{Name: "replica-wait", Do: awaitReplica},
	}
}

func drawVolume(d *play.Draft) (story.Args, bool) {
	s, ok := d.Service(hasVolume)
	return story.NewArgs("volume", s.Volume), ok
}

func (a *area) drawLabel(d *play.Draft) (story.Args, bool) {
	args, ok := drawVolume(d)
	if d.Chance(0.2) {
		return args.With("rm", play.OneOf(d, "copies", "copies.failover", "overlap")), ok
	}
	added := play.OneOf(d, "copies=2", "copies=2", "copies=3", "copies.every=10s", "copies.failover=10s", "may-shrink=true", "trash=10s", "copys=2")
	if strings.HasPrefix(added, "copies=") && ok {
		a.planned.replicated = append(a.planned.replicated, args.Get("volume"))
	}
	return args.With("add", added), ok
}

// label removes a label of a volume, or adds labels that are separated by commas.
func label(r *play.Run, args story.Args) {
	if args.Has("rm") {
		run(r, "volume", "update", "--label-rm", api.SettingPrefix+args.Get("rm"), args.Get("volume"))
		return
	}
	command := []string{"volume", "update", args.Get("volume")}
	for added := range strings.SplitSeq(args.Get("add"), ",") {
		command = append(command, "--label-add", api.SettingPrefix+added)
	}
	run(r, command...)
}

func drawHome(d *play.Draft) (story.Args, bool) {
	args, ok := drawVolume(d)
	return sometimes(d, args.With("home", d.Host()), 0.4, "force", true), ok
}

func setHome(r *play.Run, args story.Args) {
	run(r, append([]string{"volume", "update", args.Get("volume")}, flags(args, "home", "force")...)...)
}

func look(r *play.Run, args story.Args) {
	run(r, "volume", "ls")
	run(r, "volume", "ls", "--filter", "name="+args.Get("volume"), "--format", "{{.Name}} {{.State}}")
	run(r, "volume", "inspect", "--pretty", args.Get("volume"))
}

func drawUndelete(d *play.Draft) (story.Args, bool) {
	args, ok := drawVolume(d)
	if d.Chance(0.4) {
		return args.With("to", args.Get("volume")+"-old"), ok
	}
	return sometimes(d, args, 0.9, "force", true), ok
}

// undelete brings back data of a volume that is in the trash, or that was set aside.
func undelete(r *play.Run, args story.Args) {
	volume := args.Get("volume")
	names := trashOf(r, volume)
	for _, h := range r.Hosts() {
		names = append(names, volumesOn(h, volume+".until-*")...)
	}
	if len(names) > 0 {
		run(r, append([]string{"volume", "undelete", names[r.IntN(len(names))]}, flags(args, "to", "force")...)...)
	}
}

func removeFromTrash(r *play.Run, args story.Args) {
	if names := trashOf(r, args.Get("volume")); len(names) > 0 {
		run(r, "volume", "rm", names[0])
	}
}

// trashOf returns the names that "volume ls --trash" shows for a volume.
func trashOf(r *play.Run, volume string) []string {
	listed := r.Manager().Run(world.Command{Args: []string{"volume", "ls", "--trash", "--all", "--quiet"}, Timeout: commandTimeout, Quiet: true})
	return slices.DeleteFunc(strings.Fields(listed.Stdout), func(name string) bool { return !strings.HasPrefix(name, api.TrashPrefix+volume+".") })
}

// replicaWait is long enough for a transfer of a volume whose label shoal.copies.every is 20s or less.
const replicaWait = 22 * time.Second

// awaitReplica waits until a volume has a replica with records. With "next", it waits for the next transfer instead,
// whether or not that succeeds.
func awaitReplica(r *play.Run, args story.Args) {
	began := time.Now()
	world.Until(replicaWait, func() bool {
		v, ok := r.State().Volumes.One(store.ByName, args.Get("volume"))
		if !ok || v.Lost != "" || v.Settings().Copies == 1 {
			return true
		}
		return slices.ContainsFunc(v.Copies, func(c api.VolumeCopy) bool {
			h := r.HostOfNode(c.NodeID)
			switch {
			case h == nil || c.Unwanted:
				return false
			case !c.TriedAt.IsZero() && c.TriedAt.Add(v.Settings().CopyEvery).After(began.Add(replicaWait)):
				return true // The next transfer is too far away.
			case args.Bool("next"):
				return c.TriedAt.After(began)
			}
			awaitQuiet()
			return !c.At.IsZero() && len(recordsIn(replicaDir(h, v.Name))) > 0
		})
	})
}
