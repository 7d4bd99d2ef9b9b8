package api

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

const (
	// StayLabel, set on a node or a service, prevents tasks from being rescheduled to other nodes while their
	// node is DOWN.
	StayLabel = SettingPrefix + "stay"
	// RemoveAfterLabel, set on a worker, is how long the worker may be DOWN before the leader removes it.
	RemoveAfterLabel = SettingPrefix + "remove-after"
	// PublicAddrLabel is the IP address at which clients reach a node. Behind a cloud's 1:1 NAT, the node cannot see it.
	PublicAddrLabel = SettingPrefix + "public-addr"
	// StandInLabel makes a node meet all placement constraints, except those on the platform. A restore sets it if
	// one node takes the place of several.
	StandInLabel = SettingPrefix + "stand-in"
)

// minRemoveAfter is the minimum value of RemoveAfterLabel. It is longer than a restart of the daemon takes.
const minRemoveAfter = 10 * time.Second

// nodeSetting describes a node label that shoal interprets.
type nodeSetting struct {
	label string
	value string // value describes the accepted values to users.
	valid func(value string) bool
}

// nodeSettings lists all node labels that shoal interprets.
var nodeSettings = []nodeSetting{
	{BuildMemoryLabel, "a size of 64MiB or more, such as 2GiB, or 0 for no limit", func(v string) bool { return readBuildMemory(v).IsSet }},
	{BuildNodeLabel, "true or false", trueOrFalse},
	{MeteredLabel, "true or false", trueOrFalse},
	{PublicAddrLabel, "an IP address, such as 203.0.113.7", func(v string) bool { return readPublicAddr(v).IsValid() }},
	{RelayLabel, "true or false", trueOrFalse},
	{RemoveAfterLabel, "a duration of 10s or more, such as 1h", func(v string) bool { return readRemoveAfter(v) > 0 }},
	{StandInLabel, "true or false", trueOrFalse},
	{StayLabel, "true or false", trueOrFalse},
}

func trueOrFalse(v string) bool {
	_, err := parse.Bool(v)
	return err == nil
}

// NodeSettingLabels returns the names of the node labels that shoal interprets.
func NodeSettingLabels() (labels []string) {
	for _, s := range nodeSettings {
		labels = append(labels, s.label)
	}
	return labels
}

// CheckNodeSettings returns an error if a node label that shoal interprets has an invalid value. A
// node may still have a label with an invalid value, but the label has no effect.
func CheckNodeSettings(labels map[string]string) error {
	for _, s := range nodeSettings {
		if value, ok := labels[s.label]; ok && !s.valid(value) {
			return fmt.Errorf("label %s=%s: must be %s", s.label, value, s.value)
		}
	}
	return nil
}

// UnknownNodeSetting returns an error for a node label that starts with SettingPrefix but is not a known node
// setting. Such labels are still allowed on nodes, but most of them are typos.
func UnknownNodeSetting(labels map[string]string) error {
	known := NodeSettingLabels()
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if !strings.HasPrefix(label, SettingPrefix) || slices.Contains(known, label) {
			continue
		}
		if near := nearest.Word(label, known); near != "" && label != SettingPrefix {
			return fmt.Errorf("label %q: no such node setting; did you mean %s?", label, near)
		}
		return fmt.Errorf("label %q: no such node setting; the node settings are %s", label, strings.Join(known, ", "))
	}
	return nil
}

// RemoveAfter returns how long the node may be DOWN before it is removed; 0 for no limit.
func (n *Node) RemoveAfter() time.Duration { return readRemoveAfter(n.Spec.Labels[RemoveAfterLabel]) }

// readRemoveAfter parses a value of RemoveAfterLabel. It returns 0 for an invalid value.
func readRemoveAfter(v string) time.Duration {
	if v == "" {
		return 0
	}
	d, err := parse.Duration(v)
	if err != nil || d < minRemoveAfter {
		return 0
	}
	return d
}

// PublicAddrOf returns the value of PublicAddrLabel among a node's labels, or the zero address.
func PublicAddrOf(labels map[string]string) netip.Addr {
	return readPublicAddr(labels[PublicAddrLabel])
}

func readPublicAddr(v string) netip.Addr {
	if v == "" {
		return netip.Addr{}
	}
	addr, err := netip.ParseAddr(v)
	if err != nil || !addr.IsGlobalUnicast() || addr.Zone() != "" {
		return netip.Addr{}
	}
	return addr.Unmap()
}

// StandsIn reports whether the node has StandInLabel.
func (n *Node) StandsIn() bool {
	value, isSet := n.Spec.Labels[StandInLabel]
	return isSet && parse.IsTrue(value)
}
