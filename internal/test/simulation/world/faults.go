package world

import (
	"sync/atomic"
	"time"
)

// The methods in this file begin a fault, and return the function that ends it. Faults may overlap: a part of a host
// works again only when the last fault of that part has ended.

// faultCount is the number of faults that disturb one part of a host.
type faultCount struct{ n atomic.Int32 }

func (c *faultCount) holds() bool { return c.n.Load() > 0 }

// begin counts a fault and calls disturb. The returned function calls undo if the fault was the last one.
func (c *faultCount) begin(disturb, undo func()) (end func()) {
	c.n.Add(1)
	disturb()
	return func() {
		if c.n.Add(-1) == 0 {
			undo()
		}
	}
}

type faultCounts struct{ power, daemon, engine, hang, disk faultCount }

// KeepOff cuts the host's power.
func (h *Host) KeepOff() (end func()) { return h.faults.power.begin(h.PowerOff, h.PowerOn) }

// KeepShutDown shuts the host down in order.
func (h *Host) KeepShutDown() (end func()) { return h.faults.power.begin(h.ShutDown, h.PowerOn) }

// KeepDaemonKilled kills the daemon. It does not start with a reboot either.
func (h *Host) KeepDaemonKilled() (end func()) {
	return h.faults.daemon.begin(h.KillDaemon, h.StartDaemon)
}

// KeepDaemonStopped stops the daemon as SIGTERM does. It does not start with a reboot either.
func (h *Host) KeepDaemonStopped() (end func()) {
	return h.faults.daemon.begin(h.StopDaemon, h.StartDaemon)
}

// KeepDaemonPaused pauses the daemon that runs now. A later daemon is not paused.
func (h *Host) KeepDaemonPaused() (end func()) {
	p := h.process.Load()
	if p == nil {
		return func() {}
	}
	return p.pauses.begin(h.PauseDaemon, func() {
		if h.process.Load() == p {
			h.ResumeDaemon()
		}
	})
}

// KeepEngineKilled ends Docker Engine and all containers abruptly.
func (h *Host) KeepEngineKilled() (end func()) {
	h.world.Tracef("%s: the engine is killed", h.Name)
	return h.faults.engine.begin(h.StopEngine, h.restartEngine)
}

// KeepEngineStopped stops Docker Engine as "systemctl stop docker" does, so containers get their stop signals.
func (h *Host) KeepEngineStopped() (end func()) {
	h.world.Tracef("%s: the engine is stopped", h.Name)
	stop := func() {
		h.Engine.Shutdown()
		h.StopEngine()
	}
	return h.faults.engine.begin(stop, h.restartEngine)
}

func (h *Host) restartEngine() {
	h.world.Tracef("%s: the engine may start again", h.Name)
	h.StartEngine()
}

// EngineIsDown reports whether Docker Engine is stopped, or is being stopped by a fault.
func (h *Host) EngineIsDown() bool { return h.noEngine.Load() || h.faults.engine.holds() }

// EngineHangs reports whether a fault keeps Docker Engine from answering.
func (h *Host) EngineHangs() bool { return h.faults.hang.holds() }

// KeepEngineHung makes Docker Engine answer no requests. Containers keep running.
func (h *Host) KeepEngineHung() (end func()) {
	h.world.Tracef("%s: the engine hangs", h.Name)
	return h.faults.hang.begin(h.Engine.Hang, func() {
		h.world.Tracef("%s: the engine answers again", h.Name)
		h.Engine.Unhang()
	})
}

// KeepDiskFull leaves the host's disk with only a number of free bytes.
func (h *Host) KeepDiskFull(free int64) (end func()) {
	return h.faults.disk.begin(func() { h.FillDisk(free) }, h.FreeDisk)
}

// KeepClockWrong makes the host's manager stamp its commits with a wrong time. All other uses of the clock are
// not affected, because the hosts share one process. The errors of overlapping faults add up.
func (h *Host) KeepClockWrong(by time.Duration) (end func()) {
	add := func(d time.Duration) {
		h.world.Tracef("%s: the clock is wrong by %s", h.Name, time.Duration(h.clockError.Add(int64(d))))
	}
	add(by)
	return func() { add(-by) }
}
