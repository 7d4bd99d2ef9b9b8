package daemon

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"shoal/cluster/nodenet"
	"shoal/internal/api"
	"shoal/internal/metrics"
)

// pathsTime is how long the device's process may take to answer a scrape.
const pathsTime = time.Second

// pathFigures returns the paths that are in use; none without a WireGuard network. It sends no packet.
func (l *local) pathFigures(ctx context.Context) (out []metrics.Path) {
	state := l.state()
	if state == nil || !l.nodenet.View().On() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pathsTime)
	defer cancel()
	status, err := l.underlay.Status(ctx, false)
	if err != nil {
		return nil // the doctor says why
	}
	peers := map[netip.Addr]api.Peer{}
	for _, p := range state.Peers {
		peers[p.Underlay.Addr] = p
	}
	for _, path := range status.Paths {
		if p, ok := peers[path.To]; ok && path.Kind != api.PathIdle {
			out = append(out, metrics.Path{Path: path, NodeID: p.NodeID, Hostname: p.Hostname})
		}
	}
	return out
}

// refusedOutside says what to do if the managers refuse a node outside the WireGuard network; "" if they do not. A
// removed node reaches none inside.
func refusedOutside(o *nodenet.Outside) string {
	if errors.Is(o.Problem(), nodenet.ErrRemoved) {
		return nodenet.ErrRemoved.Error()
	}
	return ""
}
