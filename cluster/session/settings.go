package session

import (
	"reflect"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// setting says how one single-valued field of api.NodeState travels from the leader to a node.
type setting struct {
	changed func(old, next *api.NodeState) bool // whether the node needs a frame
	frame   func(*api.NodeState) leaderFrame
	in      func(*leaderFrame) bool // in reports whether a frame from the leader carries this setting.
	apply   func(*leaderFrame, *api.NodeState)
}

// settings lists the settings in the order in which they are sent. A new one needs a field in api.NodeState, a field
// in leaderFrame, and an entry here. TestEveryFieldReachesTheNode fails if the entry is missing.
var settings = []setting{
	{
		changed: func(old, next *api.NodeState) bool { return !slices.Equal(old.GossipKeys, next.GossipKeys) },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{GossipKeys: s.GossipKeys} },
		in:      func(f *leaderFrame) bool { return f.GossipKeys != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.GossipKeys = f.GossipKeys },
	},
	{
		// The time before which WireGuard keys must be replaced only increases, so the leader never has to
		// tell a node to reset it to zero.
		changed: func(old, next *api.NodeState) bool { return !next.WireGuardFrom.Equal(old.WireGuardFrom) },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{WireGuard: s.WireGuardFrom} },
		in:      func(f *leaderFrame) bool { return !f.WireGuard.IsZero() },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.WireGuardFrom = f.WireGuard },
	},
	{
		changed: func(old, next *api.NodeState) bool { return !slices.Equal(old.TrustedProxies, next.TrustedProxies) },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{Proxies: &proxies{s.TrustedProxies}} },
		in:      func(f *leaderFrame) bool { return f.Proxies != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.TrustedProxies = f.Proxies.Subnets },
	},
	{
		changed: func(old, next *api.NodeState) bool { return old.PrivateSource != next.PrivateSource },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{PrivateSource: &s.PrivateSource} },
		in:      func(f *leaderFrame) bool { return f.PrivateSource != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.PrivateSource = *f.PrivateSource },
	},
	{
		changed: func(old, next *api.NodeState) bool { return old.ImageGC != next.ImageGC },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{ImageGC: &imageGC{s.ImageGC}} },
		in:      func(f *leaderFrame) bool { return f.ImageGC != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.ImageGC = f.ImageGC.Mark },
	},
	{
		changed: func(old, next *api.NodeState) bool { return old.ImageLimit != next.ImageLimit },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{ImageLimit: &s.ImageLimit} },
		in:      func(f *leaderFrame) bool { return f.ImageLimit != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.ImageLimit = *f.ImageLimit },
	},
	{
		changed: func(old, next *api.NodeState) bool {
			return !reflect.DeepEqual(old.TaskDefaults.LogDriver, next.TaskDefaults.LogDriver)
		},
		frame: func(s *api.NodeState) leaderFrame { return leaderFrame{TaskDefaults: &s.TaskDefaults} },
		in:    func(f *leaderFrame) bool { return f.TaskDefaults != nil },
		apply: func(f *leaderFrame, s *api.NodeState) { s.TaskDefaults = *f.TaskDefaults },
	},
	{
		changed: func(old, next *api.NodeState) bool { return old.Console != next.Console },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{Console: &s.Console} },
		in:      func(f *leaderFrame) bool { return f.Console != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.Console = *f.Console },
	},
	{
		changed: func(old, next *api.NodeState) bool { return !old.AppLogins.Equal(next.AppLogins) },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{AppLogins: &s.AppLogins} },
		in:      func(f *leaderFrame) bool { return f.AppLogins != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.AppLogins = *f.AppLogins },
	},
	{
		changed: func(old, next *api.NodeState) bool { return !slices.Equal(old.Addresses, next.Addresses) },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{Addresses: &addresses{s.Addresses}} },
		in:      func(f *leaderFrame) bool { return f.Addresses != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.Addresses = f.Addresses.Held },
	},
	{
		changed: func(old, next *api.NodeState) bool { return old.Underlay != next.Underlay },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{Underlay: &s.Underlay} },
		in:      func(f *leaderFrame) bool { return f.Underlay != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.Underlay = *f.Underlay },
	},
	{
		changed: func(old, next *api.NodeState) bool { return old.LogLimits != next.LogLimits },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{LogLimits: &s.LogLimits} },
		in:      func(f *leaderFrame) bool { return f.LogLimits != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.LogLimits = *f.LogLimits },
	},
	{
		changed: func(old, next *api.NodeState) bool { return old.OfflineSecrets != next.OfflineSecrets },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{OfflineSecrets: &s.OfflineSecrets} },
		in:      func(f *leaderFrame) bool { return f.OfflineSecrets != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.OfflineSecrets = *f.OfflineSecrets },
	},
	{
		changed: func(old, next *api.NodeState) bool { return old.CertificateVersion != next.CertificateVersion },
		frame:   func(s *api.NodeState) leaderFrame { return leaderFrame{CertificateVersion: &s.CertificateVersion} },
		in:      func(f *leaderFrame) bool { return f.CertificateVersion != nil },
		apply:   func(f *leaderFrame, s *api.NodeState) { s.CertificateVersion = *f.CertificateVersion },
	},
	{
		changed: func(old, next *api.NodeState) bool {
			return next.Trust != nil && !reflect.DeepEqual(old.Trust, next.Trust)
		},
		frame: func(s *api.NodeState) leaderFrame { return leaderFrame{Trust: s.Trust} },
		in:    func(f *leaderFrame) bool { return f.Trust != nil },
		apply: func(f *leaderFrame, s *api.NodeState) { s.Trust = f.Trust },
	},
}

// diffSettings appends the frames for the settings that differ between two states.
func diffSettings(out []leaderFrame, old, next *api.NodeState) []leaderFrame {
	for _, s := range settings {
		if s.changed(old, next) {
			out = append(out, s.frame(next))
		}
	}
	return out
}

// applySetting stores the setting that a frame has, if any, in a state.
func applySetting(f *leaderFrame, state *api.NodeState) {
	for _, s := range settings {
		if s.in(f) {
			s.apply(f, state)
		}
	}
}
