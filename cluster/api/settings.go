package api

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// SettingPrefix is the prefix of service labels that hold shoal settings for which Swarm has no field. Labels
// are used because every Docker client passes them through unchanged, whereas it would drop additional
// fields.
const SettingPrefix = "shoal."

// Settings are the parsed labels under SettingPrefix. The zero value is the default.
type Settings struct {
	// Stopped is true if no task of the service should run. The rest of the spec, such as the number of
	// replicas, takes effect when the service is started again.
	Stopped bool
	// StartTimeout is how long a task may take to start after it is told to run. 0 means no limit.
	StartTimeout time.Duration
	// RevisionName is the user's name for the current revision, such as v1.4.
	RevisionName string
	// PreStart, PostStart and PreStop are the lifecycle hooks of each task.
	PreStart, PostStart, PreStop []LifecycleHook `json:",omitempty"`
	// Privileged, Devices and GPUs give containers access to their node, if the
	// cluster's administrators allow it. GPUs is AllGPUs or a number.
	Privileged bool     `json:",omitempty"`
	Devices    []Device `json:",omitempty"`
	GPUs       int      `json:",omitempty"`
	// HostNamespaces lists the Linux namespaces that containers share with their node, sorted.
	HostNamespaces []string `json:",omitempty"`
	// NoNetwork is true if containers have only a loopback interface.
	NoNetwork bool `json:",omitempty"`
	// NoOutbound is true if tasks may connect only to the tasks on their own networks.
	NoOutbound bool `json:",omitempty"`
	// SidecarOf is the name of the service's owner, and Shares are the owner's namespaces that containers join.
	SidecarOf string           `json:",omitempty"`
	Shares    SharedNamespaces `json:",omitzero"`
	// ShareableIPC is true if sidecars may join the IPC namespace of the containers.
	ShareableIPC bool `json:",omitempty"`
	// ProjectFiles is the value of ProjectFilesLabel; see ProjectMounts.
	ProjectFiles string `json:",omitempty"`
	// Runtime is the name under which Docker Engine knows the OCI runtime for the containers. It is empty for
	// the default runtime.
	Runtime string `json:",omitempty"`
	// Swap is how much swap a container may use in addition to its memory, either in bytes or UnlimitedSwap.
	// It is nil for Docker Engine's default. Swappiness controls how readily the kernel swaps the container's
	// memory.
	Swap       *int64 `json:",omitempty"`
	Swappiness *int64 `json:",omitempty"`
	// SkipPortCheck makes a task count as running as soon as its container runs, even if
	// nothing listens on its ports yet.
	SkipPortCheck bool `json:",omitempty"`
	// ProxyProtocol makes each TCP connection to a published port start with a PROXY protocol header that
	// identifies the client.
	ProxyProtocol bool
	// Schedule is the cron expression that defines when a job runs. TimeZone is the time zone in which the
	// expression is interpreted.
	Schedule, TimeZone string
	// Overlap is the policy for a scheduled run that becomes due while an earlier run is still in progress.
	Overlap Overlap
	// RunDeadline is how long after its scheduled time a run may still start. 0 selects the default.
	RunDeadline time.Duration
	// Exclusive allows at most one task of the service to run at any time. Lease is how long that task keeps
	// running without contact to the managers. A Lease of 0 selects the default.
	Exclusive bool          `json:",omitempty"`
	Lease     time.Duration `json:",omitempty"`
	// WakeExcept lists client IP ranges whose connections do not start a service that is scaled to zero; see Wake.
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
	var s Settings // s is declared only after the early return, because it is allocated on the heap.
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
		if slices.Contains(VolumeSettingLabels(), label) {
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

// SelectSettings parses only the settings in a service's labels for which wanted returns true. The settings
// were validated when the service was stored, so invalid values are ignored.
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

// KeepStopped returns the labels to use for a rollback, with the service's current stopped setting preserved.
// A rollback neither stops nor starts a service.
func KeepStopped(labels, present map[string]string) map[string]string {
	s, _ := ReadSettings(map[string]string{StoppedLabel: present[StoppedLabel]})
	return SetStopped(labels, s.Stopped)
}

func settingProxyProtocol(v string) (bool, error) {
	if v != "v2" {
		return false, fmt.Errorf("%q is not a supported PROXY protocol version", v)
	}
	return true, nil
}

func settingOverlap(v string) (Overlap, error) {
	switch o := Overlap(v); o {
	case OverlapSkip, OverlapReplace, OverlapAllow:
		return o, nil
	}
	return "", fmt.Errorf("%q is not one of skip, replace or allow", v)
}

func settingDuration(v string) (time.Duration, error) {
	d, err := parse.Duration(v)
	if err == nil && d <= 0 {
		err = fmt.Errorf("%s is not a positive duration", v)
	}
	return d, err
}

// maxSettingName keeps names short enough for a table column.
const maxSettingName = 63

func settingName(v string) (string, error) {
	if v == "" || len(v) > maxSettingName || strings.ContainsFunc(v, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%q is not a valid name", v)
	}
	if _, err := strconv.ParseUint(v, 10, 64); err == nil {
		// A numeric name would be ambiguous, because revisions are also identified by number.
		return "", fmt.Errorf("the name %q must not be a number", v)
	}
	return v, nil
}
