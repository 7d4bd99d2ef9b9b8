package world

import "os"

// Unplug cuts the host's power, and keeps the host off until Plug is called. PowerOn has no effect meanwhile,
// so the end of another fault does not bring back a host that counts as lost.
func (h *Host) Unplug() {
	h.unplugged.Store(true)
	h.PowerOff()
}

// Plug undoes Unplug, and boots the host.
func (h *Host) Plug() {
	h.unplugged.Store(false)
	h.PowerOn()
}

// IsUnplugged reports whether the host is kept off by Unplug.
func (h *Host) IsUnplugged() bool { return h.unplugged.Load() }

// EmptyDataDir kills the daemon, deletes its data directory, and starts it again if it was running.
// Containers and volumes stay.
func (h *Host) EmptyDataDir() {
	h.changing.Lock()
	defer h.changing.Unlock()
	h.world.Tracef("%s: the daemon's data directory is emptied", h.Name)
	running := h.process.Load() != nil
	h.killDaemon(func() {})
	Must(os.RemoveAll(h.DataDir))
	if running {
		h.startDaemon()
	}
}
