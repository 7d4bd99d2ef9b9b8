package collect

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"shoal/internal/api"
	"shoal/internal/doctor"
	"shoal/network/netkit"
)

const (
	// slowLinks is how much longer all checks with other nodes may take in a WireGuard network, where a round trip
	// may take half a second.
	slowLinks = 3
	// pathsTime limits the search for paths.
	pathsTime = 4 * time.Second
)

// Underlay is this node's part of the WireGuard network between nodes.
type Underlay interface {
	// Network returns the cluster's, and its other nodes, also before the managers are reached. It is zero if the
	// node is not part of one.
	Network() (api.Underlay, []UnderlayPeer)
	Status(ctx context.Context, measure bool) (api.UnderlayStatus, error)
}

// UnderlayPeer is another node of the WireGuard network.
type UnderlayPeer struct {
	doctor.UnderlayPeer
	NodeID    string
	Endpoints []netip.AddrPort // of its TLS port outside
}

// limit returns how long a check with other nodes may take.
func (n *Node) limit(d time.Duration) time.Duration {
	if n != nil && n.Underlay != nil {
		if network, _ := n.Underlay.Network(); network.On() {
			return slowLinks * d
		}
	}
	return d
}

// underlayFacts measures the paths to all other nodes; nil without a WireGuard network.
func (n *Node) underlayFacts(ctx context.Context) *doctor.Underlay {
	if n.Underlay == nil {
		return nil
	}
	network, peers := n.Underlay.Network()
	if !network.On() {
		return nil
	}
	u := &doctor.Underlay{Underlay: network, Manager: n.Store != nil, Ranges: n.InUse.Ranges()}
	slices.SortFunc(peers, func(a, b UnderlayPeer) int { return cmp.Compare(a.Name, b.Name) })
	for _, p := range peers {
		u.Peers = append(u.Peers, p.UnderlayPeer)
	}
	measuring, cancel := context.WithTimeout(ctx, pathsTime)
	defer cancel()
	var err error
	if u.Status, err = n.Underlay.Status(measuring, true); err != nil {
		u.Error = err.Error()
	} else if !slices.ContainsFunc(u.Status.Paths, doctor.Works) {
		u.Outer = n.tryOutside(ctx, peers)
	}
	return u
}

// tryOutside asks all managers at once, at their addresses outside the WireGuard network.
func (n *Node) tryOutside(ctx context.Context, peers []UnderlayPeer) (out []doctor.Outer) {
	ctx, cancel := context.WithTimeout(ctx, n.limit(peersTime))
	defer cancel()
	var ids []string
	for _, p := range peers {
		for _, at := range p.Endpoints {
			if p.Manager {
				out, ids = append(out, doctor.Outer{Name: p.Name, Addr: at}), append(ids, p.NodeID)
			}
		}
	}
	var all sync.WaitGroup
	for i := range out {
		all.Go(func() {
			o := &out[i]
			e, rtt, err := n.exchange(ctx, nil, netkit.NewProbeID(), ids[i], o.Addr.String(), nil)
			if err != nil {
				o.Error = reason(err)
				o.Foreign, o.OutOfDate = handshakeFailure(err)
				return
			}
			o.Skew = rtt.skew(e)
		})
	}
	all.Wait()
	return out
}

// handshakeFailure reports whether an error says that something else than a node of this cluster answered, or that
// its certificate is not valid at this time.
func handshakeFailure(err error) (foreign, outOfDate bool) {
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
		return false, true
	}
	return errors.As(err, new(tls.RecordHeaderError)) || errors.As(err, new(x509.UnknownAuthorityError)), false
}
