package api

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/internal/nearest"
)

const (
	// StayLabel, on a node or a service, keeps tasks from being started elsewhere while their node is DOWN.
	StayLabel = SettingPrefix + "stay"
	// RemoveAfterLabel, on a worker, is how long it may be DOWN before the leader removes it.
	RemoveAfterLabel = SettingPrefix + "remove-after"
)

// minRemoveAfter is longer than a restart of the daemon takes.
const minRemoveAfter = 10 * time.Second

// nodeSetting is a label of nodes with a meaning.
type nodeSetting struct {
	label string
	value string // accepted values, for users
	valid func(value string) bool
}

// nodeSettings are all of them.
var nodeSettings = []nodeSetting{
	{MeteredLabel, "true or false", trueOrFalse},
	{RelayLabel, "true or false", trueOrFalse},
	{RemoveAfterLabel, "a duration of 10s or more, such as 1h", func(v string) bool { return readRemoveAfter(v) > 0 }},
	{StayLabel, "true or false", trueOrFalse},
}

func trueOrFalse(v string) bool { return v == "true" || v == "false" }

// NodeSettingLabels returns the labels of nodes that have a meaning.
func NodeSettingLabels() (labels []string) {
	for _, s := range nodeSettings {
		labels = append(labels, s.label)
	}
	return labels
}

// CheckNodeSettings returns an error if a setting among a node's labels gets an invalid value. Values that are
// also in old pass: earlier releases stored any.
func CheckNodeSettings(labels, old map[string]string) error {
	for _, s := range nodeSettings {
		value, ok := labels[s.label]
		if was, had := old[s.label]; ok && (!had || was != value) && !s.valid(value) {
			return fmt.Errorf("label %s=%s: must be %s", s.label, value, s.value)
		}
	}
	return nil
}

// UnknownNodeSetting returns an error for a label under SettingPrefix that means nothing on a node. Nodes may have
// such labels, as in earlier releases, but most are typos.
func UnknownNodeSetting(labels map[string]string) error {
	known := NodeSettingLabels()
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if !strings.HasPrefix(label, SettingPrefix) || slices.Contains(known, label) {
			continue
		}
		if near := nearest.Word(label, known); near != "" && label != SettingPrefix {
			return fmt.Errorf("label %q: no such setting of nodes; did you mean %s?", label, near)
		}
		return fmt.Errorf("label %q: no such setting of nodes; there are %s", label, strings.Join(known, ", "))
	}
	return nil
}

// RemoveAfter returns how long the node may be DOWN before it is removed; 0 for no limit.
func (n *Node) RemoveAfter() time.Duration { return readRemoveAfter(n.Spec.Labels[RemoveAfterLabel]) }

// readRemoveAfter returns 0 for an invalid value.
func readRemoveAfter(v string) time.Duration {
	if v == "" {
		return 0
	}
	d, err := time.ParseDuration(v)
	if days, ok := strings.CutSuffix(v, "d"); ok {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 16)
		d = time.Duration(n) * 24 * time.Hour
	}
	if err != nil || d < minRemoveAfter {
		return 0
	}
	return d
}
