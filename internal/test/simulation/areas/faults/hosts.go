package faults

import (
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func hostActions() []play.Action {
	return []play.Action{
		{Name: "daemon-pause", Weight: 4, Draw: drawHostFault, Do: onHost((*world.Host).KeepDaemonPaused)},
		{Name: "daemon-kill", Weight: 6, Draw: drawHostFault, Do: onHost((*world.Host).KeepDaemonKilled)},
		{Name: "daemon-restart", Weight: 4, Draw: drawHostFault, Do: onHost((*world.Host).KeepDaemonStopped)},
		{Name: "engine-kill", Weight: 2, Draw: drawHostFault, Do: onHost((*world.Host).KeepEngineKilled)},
		{Name: "engine-restart", Weight: 2, Draw: drawHostFault, Do: onHost((*world.Host).KeepEngineStopped)},
		{Name: "engine-hang", Weight: 4, Draw: drawEngineHang, Do: onHost((*world.Host).KeepEngineHung)},
		{Name: "watchdog-kill", Weight: 1, Draw: drawWatchdogKill, Do: onHost(killWatchdog)},
		{Name: "power-cut", Weight: 5, Draw: drawHostFault, Do: onHost((*world.Host).KeepOff)},
		{Name: "power-cut-all", Weight: 2, Draw: drawPowerCutAll, Do: cutAllPower},
		{Name: "reboot-without-quorum", Weight: 4, Draw: drawOfflineReboot, Do: rebootWithoutQuorum},
		{Name: "disk-full", Weight: 3, Draw: drawDiskFull, Do: fillDisk},
		{Name: "clock-jump", Weight: 2, Draw: drawClockJump, Do: jumpClock},
	}
}

// onHost returns an action that holds a fault on the host in the argument "host".
func onHost(begin func(*world.Host) (end func())) func(*play.Run, story.Args) {
	return func(r *play.Run, args story.Args) {
		if h := r.Pick(args.Get("host")); h != nil {
			defer r.BeginFault(h, func() func() { return begin(h) })()
			time.Sleep(args.Duration("for"))
		}
	}
}

// drawEngineHang prefers hangs that last until the node is DOWN.
func drawEngineHang(d *play.Draft) (story.Args, bool) {
	length := play.OneOf(d, drawLength(d), d.Between(20*time.Second, 40*time.Second))
	return story.NewArgs("host", drawHost(d), "for", length), true
}

func drawWatchdogKill(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("host", drawHost(d)), true
}

// killWatchdog has nothing to undo, because the daemon must start the next watchdog.
func killWatchdog(h *world.Host) (end func()) {
	h.KillWatchdog()
	return func() {}
}

func drawPowerCutAll(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("for", d.Between(time.Second, 10*time.Second), "spread", d.Between(0, play.OneOf(d, time.Second, 20*time.Second))), true
}

// cutAllPower switches all hosts off at once. Each host boots after its own delay, which is at most "spread".
func cutAllPower(r *play.Run, args story.Args) {
	defer r.Facts.Begin(play.Fact{Kind: play.Fault})()
	var hosts sync.WaitGroup
	for _, h := range r.Hosts() {
		delay := args.Duration("spread") * time.Duration(r.IntN(101)) / 100
		hosts.Go(func() {
			defer h.KeepOff()()
			time.Sleep(args.Duration("for") + delay)
		})
	}
	hosts.Wait()
}

func drawDiskFull(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("host", drawHost(d), "for", drawLength(d), "free", play.OneOf(d, 0, 0, 16<<10, 1<<20)), true
}

// fillDisk leaves only "free" bytes on the disk that holds a host's data directory and its engine's data.
func fillDisk(r *play.Run, args story.Args) {
	onHost(func(h *world.Host) func() { return h.KeepDiskFull(int64(args.Int("free"))) })(r, args)
}

func drawClockJump(d *play.Draft) (story.Args, bool) {
	by := d.Between(time.Second, play.OneOf(d, 10*time.Second, 2*time.Minute, 2*time.Hour)) * play.OneOf[time.Duration](d, 1, -1)
	return story.NewArgs("host", "leader", "for", drawLength(d), "by", by), true
}

func jumpClock(r *play.Run, args story.Args) {
	onHost(func(h *world.Host) func() { return h.KeepClockWrong(args.Duration("by")) })(r, args)
}
