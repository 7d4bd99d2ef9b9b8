package collect

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	// slowLinks is the factor by which the timeouts of all checks with other nodes are multiplied in a
	// WireGuard network, where a round trip may take half a second.
	slowLinks = 3
	// pathsTime is the timeout for measuring the WireGuard paths to other nodes.
	pathsTime = 4 * time.Second
)

func (n *Node) inUnderlay() bool { return n != nil && n.Underlay != nil && n.Underlay.View().On() }

// limit returns the timeout for a check with other nodes, which is longer in a WireGuard network.
func (n *Node) limit(d time.Duration) time.Duration {
	if n.inUnderlay() {
		return slowLinks * d
	}
	return d
}

// underlayFacts measures the paths to all other nodes; nil without a WireGuard network.
func (n *Node) underlayFacts(ctx context.Context, s *api.NodeState) *doctor.Underlay {
	if !n.inUnderlay() {
		return nil
	}
	view := n.Underlay.View()
	u := &doctor.Underlay{Underlay: view.Underlay, Manager: n.Store != nil, Ranges: n.InUse.Ranges()}
	for _, p := range view.Peers {
		u.Peers = append(u.Peers, doctor.UnderlayPeer{Name: nameIn(s, p.NodeID), Addr: p.Addr, Manager: p.Manager, Relay: p.Relay})
	}
	slices.SortFunc(u.Peers, func(a, b doctor.UnderlayPeer) int { return cmp.Compare(a.Name, b.Name) })
	measuring, cancel := context.WithTimeout(ctx, pathsTime)
	defer cancel()
	var err error
	if u.Status, err = n.Paths(measuring, true); err != nil {
		u.Error = err.Error()
	} else if u.MissesManager() {
		u.Outer = n.tryOutside(ctx, s, view.Peers)
	}
	return u
}

func nameIn(s *api.NodeState, nodeID string) string { return cmp.Or(s.Peers[nodeID].Hostname, nodeID) }

// tryOutside probes the managers and other relay nodes concurrently, at their addresses outside the WireGuard
// network.
func (n *Node) tryOutside(ctx context.Context, s *api.NodeState, peers []api.UnderlayPeer) (out []doctor.Outer) {
	ctx, cancel := context.WithTimeout(ctx, n.limit(peersTime))
	defer cancel()
	var ids []string
	for _, p := range peers {
		if !p.Relay {
			continue
		}
		for _, at := range n.Underlay.OuterAddrs(p) {
			out, ids = append(out, doctor.Outer{Name: nameIn(s, p.NodeID), Addr: at}), append(ids, p.NodeID)
		}
	}
	var all sync.WaitGroup
	for i := range out {
		all.Go(func() {
			o := &out[i]
			e, rtt, err := n.exchange(ctx, nil, netkit.NewProbeID(), ids[i], o.Addr, nil)
			if err != nil {
				failed := failedTCP(err)
				o.Error, o.Code, o.IsOpen = failed.Error, failed.Code, failed.IsOpen
				o.Foreign, o.OutOfDate = handshakeFailure(err)
				return
			}
			o.Skew = rtt.skew(e)
		})
	}
	all.Wait()
	return out
}

// handshakeFailure classifies a TLS handshake error. foreign means that the peer is not a node of this
// cluster, and outOfDate means that the peer's certificate is not valid at the current time.
func handshakeFailure(err error) (foreign, outOfDate bool) {
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
		return false, true
	}
	return errors.As(err, new(tls.RecordHeaderError)) || errors.As(err, new(x509.UnknownAuthorityError)), false
}
