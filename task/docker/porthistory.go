package docker

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// portHistory finds the ports that one run of a container opens only now and then, as an FTP server does for a transfer.
// The next task must not be required to open them. The zero value is ready for use.
type portHistory struct {
	// listened has the ports that had a socket at any look.
	listened  map[uint16]bool
	transient map[uint16]bool
	// isUnsettled is set while a port that was opened after the first look may still close again within the start.
	isUnsettled bool
}

// look compares the sockets of a ready task with the earlier ones. isStarting says that the task is still within the time that a
// new task has to open its ports. No new task could open a port in time that opens later.
func (h *portHistory) look(ports []uint16, sockets []netip.AddrPort, isStarting bool) {
	isFirst := h.listened == nil
	if isFirst {
		h.listened, h.transient = map[uint16]bool{}, map[uint16]bool{}
	}
	listens := map[uint16]bool{}
	for _, s := range sockets {
		if isReachable(s.Addr().Unmap()) {
			listens[s.Port()] = true
		}
	}
	for _, port := range ports {
		hasOpened := listens[port] && !h.listened[port] && !isFirst
		hasClosed := !listens[port] && h.listened[port]
		if hasClosed || hasOpened && !isStarting {
			h.transient[port] = true
		}
		h.listened[port] = h.listened[port] || listens[port]
		h.isUnsettled = h.isUnsettled || hasOpened
	}
	h.isUnsettled = h.isUnsettled && isStarting
}

// transientPorts returns the value for api.Listening.Transient.
func (h *portHistory) transientPorts() []uint16 { return slices.Sorted(maps.Keys(h.transient)) }

// timeToListen returns how long a new task of the same revision would have to open a port that it must open.
func timeToListen(state *api.NodeState, taskID string) time.Duration {
	if state == nil || state.Tasks[taskID] == nil || state.Tasks[taskID].Revision == nil {
		return listenWithin
	}
	spec := &state.Tasks[taskID].Revision.Spec
	settings, _ := api.ReadSettings(spec.Labels) // The managers have validated the labels.
	limit := max(listenWithin, settings.StartTimeout)
	if spec.UpdateConfig != nil {
		limit = max(limit, spec.UpdateConfig.Monitor)
	}
	return limit
}
