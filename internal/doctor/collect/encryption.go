package collect

import (
	"cmp"
	"slices"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

// encrypts reports whether a node has encrypted networks.
func encrypts(s *api.NodeState) bool {
	for _, n := range s.Networks {
		if n.Encrypted() {
			return true
		}
	}
	return false
}

// encryptedAnywhere reports whether this node knows of any encrypted network, in which case the WireGuard
// port must be open. A manager also considers networks that it is not attached to.
func (n *Node) encryptedAnywhere(s *api.NodeState) bool {
	if encrypts(s) || n.Store == nil {
		return encrypts(s)
	}
	for net := range n.Store.View().Networks.All() {
		if net.Encrypted() {
			return true
		}
	}
	return false
}

// encryptionFacts returns the state of encrypted networks; nil if this node has none.
func (n *Node) encryptionFacts(s *api.NodeState) *doctor.Encryption {
	if !encrypts(s) || n.WireGuard == nil {
		return nil
	}
	own := n.Network.WireGuard()
	if own.Error != "" {
		return &doctor.Encryption{Error: own.Error}
	}
	device, err := n.WireGuard.State()
	if err != nil {
		return &doctor.Encryption{Error: err.Error()}
	}
	e := &doctor.Encryption{Others: encryptedPeers(s, device)}
	if s.Node.WireGuard.Key == own.Key {
		e.KeySince = s.Node.WireGuardSince
	}
	return e
}

// encryptedPeers returns the state of encryption with each other node. device may be
// nil.
func encryptedPeers(s *api.NodeState, device *wgtypes.Device) []doctor.Encrypted {
	known := map[string]wgtypes.Peer{}
	if device != nil {
		for _, p := range device.Peers {
			known[p.PublicKey.String()] = p
		}
	}
	var out []doctor.Encrypted
	for id, p := range s.Peers {
		if p.Down || p.Networkless || !p.DataPath.IsValid() || p.SharesAddress {
			continue // Other checks report the problems of these nodes.
		}
		o := doctor.Encrypted{Name: cmp.Or(p.Hostname, id)}
		if p.WireGuard.Key == "" {
			o.NoKey = p.WireGuard.WhyNot()
		}
		w := known[p.WireGuard.Key]
		o.Last, o.Unsaid = w.LastHandshakeTime, w.TransmitBytes > 0 && w.LastHandshakeTime.IsZero()
		out = append(out, o)
	}
	slices.SortFunc(out, func(a, b doctor.Encrypted) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
