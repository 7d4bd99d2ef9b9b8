package api

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/internal/nearest"
)

// SettingPrefix is the prefix of service labels that are settings which Swarm has no
// field for. Labels pass unchanged through any Docker client; additional fields would
// not.
const SettingPrefix = "shoal."

// Settings are the parsed labels under SettingPrefix. The zero value is the default.
type Settings struct {
	// Stopped means that no task of the service should run. The rest of its spec, such
	// as the number of replicas, applies when it is started again.
	Stopped bool
	// StartTimeout is how long a task may take to start once it should run; 0 for no
	// limit.
	StartTimeout time.Duration
	// RevisionName is the user's name for the current revision, such as v1.4.
	RevisionName string
	// Privileged, Devices and GPUs give containers access to their node, if the
	// cluster's administrators allow it. GPUs is AllGPUs or a number.
	Privileged bool     `json:",omitempty"`
	Devices    []Device `json:",omitempty"`
	GPUs       int      `json:",omitempty"`
	// Runtime is the engine's name of the OCI runtime for the containers; "" for its default.
	Runtime string `json:",omitempty"`
	// Swap is how much swap a container may use beside its memory, in bytes or UnlimitedSwap; nil for
	// the engine's default. Swappiness is the kernel's inclination to use it.
	Swap       *int64 `json:",omitempty"`
	Swappiness *int64 `json:",omitempty"`
	// SkipPortCheck makes a task count as running as soon as its container runs, even if
	// nothing listens on its ports yet.
	SkipPortCheck bool `json:",omitempty"`
	// ProxyProtocol makes each TCP connection to a published port begin with a header
	// that names the client.
	ProxyProtocol bool
	// Schedule is when a job runs, in the syntax of cron, and TimeZone where.
	Schedule, TimeZone string
	// Overlap is what becomes of a run that is due while another lasts.
	Overlap Overlap
	// RunDeadline is how late a run may start; 0 for the default.
	RunDeadline time.Duration
	// Exclusive lets at most one task run at any moment. Lease is how long that one goes on without
	// managers; 0 for the default.
	Exclusive bool          `json:",omitempty"`
	Lease     time.Duration `json:",omitempty"`
	// WakeExcept are clients that start no task of a service without any; see Wake.
	WakeExcept []netip.Prefix `json:",omitempty"`
}

// ReadSettings parses the settings among a service's labels. An unknown label under
// SettingPrefix is an error, and so is an invalid value.
func ReadSettings(labels map[string]string) (Settings, error) {
	var unknown map[string]bool
	for label := range labels {
		if strings.HasPrefix(label, SettingPrefix) && !ConcernsHTTP(label) {
			if unknown == nil {
				unknown = map[string]bool{}
			}
			unknown[label] = true
		}
	}
	if unknown == nil {
		return Settings{}, nil
	}
	var s Settings // not earlier: it is on the heap
	for _, known := range KnownSettings {
		if !unknown[known.Label] {
			continue
		}
		delete(unknown, known.Label)
		if known.read == nil {
			continue
		}
		if err := known.read(labels[known.Label], &s); err != nil {
			return s, fmt.Errorf("label %s=%s: must be %s", known.Label, labels[known.Label], known.Value)
		}
	}
	if len(unknown) > 0 {
		var names []string
		for _, known := range KnownSettings {
			names = append(names, known.Label)
		}
		names = append(names, HTTPLabel)
		label := slices.Min(slices.Collect(maps.Keys(unknown)))
		if slices.Contains(volumeLabels(), label) {
			return s, fmt.Errorf("label %q is a setting of a volume: put it under the volume's labels, or in volume-label of --mount", label)
		}
		if slices.Contains(NodeSettingLabels(), label) {
			return s, fmt.Errorf("label %q is a setting of a node: shoal node update --label-add %s=VALUE NODE", label, label)
		}
		if near := nearest.Word(label, names); near != "" && label != SettingPrefix {
			return s, fmt.Errorf("label %q: no such setting; did you mean %s?", label, near)
		}
		return s, fmt.Errorf("label %q: no such setting; labels under %s are settings: %s", label, SettingPrefix, strings.Join(names, ", "))
	}
	return s, nil
}

// SelectSettings reads only those settings among a service's labels that are wanted. They were validated when the
// service was stored; invalid ones are ignored.
func SelectSettings(labels map[string]string, wanted func(Setting) bool) (s Settings) {
	for _, known := range KnownSettings {
		if value, ok := labels[known.Label]; ok && known.read != nil && wanted(known) {
			_ = known.read(value, &s)
		}
	}
	return s
}

// Settings returns the service's settings. They were validated when the service was
// stored; invalid ones are ignored.
func (s *Service) Settings() Settings {
	settings, _ := ReadSettings(s.Spec.Labels)
	return settings
}

// SetRevisionName returns a copy of a service's labels with the given revision name, or
// without one if name is "".
func SetRevisionName(labels map[string]string, name string) map[string]string {
	labels = maps.Clone(labels)
	delete(labels, revisionLabel)
	if name != "" {
		if labels == nil {
			labels = map[string]string{}
		}
		labels[revisionLabel] = name
	}
	return labels
}

// SetStopped returns a copy of a service's labels that marks it as stopped or not.
func SetStopped(labels map[string]string, stopped bool) map[string]string {
	labels = maps.Clone(labels)
	if labels == nil {
		labels = map[string]string{}
	}
	delete(labels, StoppedLabel)
	if stopped {
		labels[StoppedLabel] = "true"
	}
	return labels
}

// KeepStopped returns the labels for a rollback, with the current stopped setting: a
// rollback neither stops nor starts a service.
func KeepStopped(labels, present map[string]string) map[string]string {
	s, _ := ReadSettings(map[string]string{StoppedLabel: present[StoppedLabel]})
	return SetStopped(labels, s.Stopped)
}

func settingBool(v string) (bool, error) { return strconv.ParseBool(v) }

func settingProxyProtocol(v string) (bool, error) {
	if v != "v2" {
		return false, fmt.Errorf("%q is no version", v)
	}
	return true, nil
}

func settingOverlap(v string) (Overlap, error) {
	switch o := Overlap(v); o {
	case OverlapSkip, OverlapReplace, OverlapAllow:
		return o, nil
	}
	return "", fmt.Errorf("%q is none of them", v)
}

func settingDuration(v string) (time.Duration, error) {
	d, err := time.ParseDuration(v)
	if err == nil && d <= 0 {
		err = fmt.Errorf("%s is no time", v)
	}
	return d, err
}

// maxSettingName keeps names short enough for a table column.
const maxSettingName = 63

func settingName(v string) (string, error) {
	if v == "" || len(v) > maxSettingName || strings.ContainsFunc(v, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%q is no name", v)
	}
	if _, err := strconv.ParseUint(v, 10, 64); err == nil {
		return "", fmt.Errorf("%q is a number", v) // would be ambiguous: revisions also have numbers
	}
	return v, nil
}
