package nodes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// bootTime is how long a host is off during a reboot.
	bootTime = 5 * time.Second
	// maintenanceTimeout is how long the operator lets an upgrade or a reboot run.
	maintenanceTimeout = 3 * time.Minute
)

func (a *area) maintenanceActions() []play.Action {
	return []play.Action{
		{Name: "swarm-upgrade", Weight: 1, Draw: a.drawSwarmUpgrade, Do: a.exclusive(a.swarmUpgrade)},
		{Name: "node-reboot", Weight: 2, Draw: a.drawReboot, Do: a.exclusive(a.reboot)},
		{Name: "maintenance-window", Do: a.exclusive(a.rebootInWindow)},
	}
}

// restartHost does what systemd does when the leader has asked a node to upgrade or to reboot.
func (a *area) restartHost(r *play.Run) func(*world.Host, api.MaintenanceKind) {
	return func(h *world.Host, kind api.MaintenanceKind) {
		r.Go(func(context.Context) {
			defer a.beginDowntime(r, h)()
			for _, c := range r.Running("") {
				if kind == api.MaintenanceReboot && c.Host == h && isCalm(r, time.Now()) {
					r.Violationf(continuityChecker, "%s reboots while container %s runs", h.Name, c.Name)
				}
			}
			defer h.KeepDaemonStopped()()
			if kind == api.MaintenanceReboot {
				defer h.KeepOff()()
				time.Sleep(bootTime)
			}
		})
	}
}

func (a *area) drawSwarmUpgrade(d *play.Draft) (story.Args, bool) {
	a.needService(d)
	return story.NewArgs("version", fmt.Sprintf("99.%d.0", d.IntN(100))), true
}

func (a *area) swarmUpgrade(r *play.Run, args story.Args) {
	version := args.Get("version")
	dir := r.Dir("release-" + version)
	name := release.FileName(version, release.Platform{OS: "linux", Arch: "amd64"}, release.Deb)
	world.Must(os.WriteFile(filepath.Join(dir, name), []byte(version), 0o644))
	world.Must(release.WriteIndex(dir, release.Manifest{Version: version, DataFormat: release.DataFormat}, nil))
	before := a.noteContainers(r)
	run(r, "swarm", "upgrade", "--yes", "--detach", "--allow-downgrade", "--timeout", "1m", dir)
	a.awaitMaintenance(r, args)
	a.checkContainers(r, before, len(a.workingHosts(r)), "the upgrade")
}

func (a *area) drawReboot(d *play.Draft) (story.Args, bool) {
	a.needService(d)
	return sometimes(d, story.NewArgs("host", play.OneOf(d, "leader", "follower", "worker")), 0.2, "cancel", "2s", "5s"), true
}

func (a *area) reboot(r *play.Run, args story.Args) {
	if h, n, ok := a.pick(r, args.Get("host")); ok {
		defer r.Facts.Begin(play.Fact{Kind: play.StopAsked, Host: h.Name})()
		run(r, "node", "reboot", "--yes", "--detach", "--allow-manager-outage", "--timeout", "1m", n.ID)
		a.awaitMaintenance(r, args)
	}
}

func (a *area) rebootInWindow(r *play.Run, args story.Args) {
	if h, _, ok := a.pick(r, args.Get("host")); ok {
		defer r.Facts.Begin(play.Fact{Kind: play.StopAsked, Host: h.Name})()
		h.System.RequireReboot()
		run(r, "swarm", "update", "--maintenance-window", "00:00-00:00")
		world.Until(commandTimeout, func() bool { return r.State().Cluster().Maintenance.IsRunning() })
		a.awaitMaintenance(r, args)
		run(r, "swarm", "update", "--maintenance-window", "")
	}
}

// awaitMaintenance waits for the end of a run. It cancels the run after the time in "cancel", and requires the state in
// "expect".
func (a *area) awaitMaintenance(r *play.Run, args story.Args) {
	hasEnded := func() bool { return !r.State().Cluster().Maintenance.IsRunning() }
	timeout := maintenanceTimeout
	if args.Has("cancel") {
		timeout = args.Duration("cancel")
	}
	if !world.Until(timeout, hasEnded) {
		run(r, "swarm", "maintenance", "--cancel")
		world.Until(maintenanceTimeout, hasEnded)
	}
	shown := run(r, "swarm", "maintenance")
	state := r.State()
	latest := state.Cluster().Maintenance
	if args.Has("expect") && (latest == nil || string(latest.State) != args.Get("expect")) {
		r.Violationf(continuityChecker, "the run is not %s: %s", args.Get("expect"), shown.Stdout)
	}
	for n := range state.Nodes.All() {
		if n.Rebooting && !latest.IsRunning() {
			r.Violationf(continuityChecker, "%s is still drained after the end of the run", n.Description.Hostname)
		}
	}
}
