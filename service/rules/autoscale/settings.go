// Package autoscale decides how many replicas a service should have. It has no side effects: it takes a
// service's labels, its metrics and the current time, and returns a replica count with the reason.
package autoscale

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

const (
	// defaultCPU is the target CPU utilization that applies if no label sets a target for any metric.
	defaultCPU = 0.7
	// defaultCooldown is the default delay before scaling down. It is the same as in the Kubernetes autoscaler.
	defaultCooldown = 5 * time.Minute
	defaultIdle     = 15 * time.Minute
)

// Settings holds the autoscaling settings that are parsed from a service's labels.
type Settings struct {
	// CPU and Memory are the target utilization per task, as fractions. 0 means that the metric is ignored.
	CPU, Memory float64
	// Connections is the target number of open connections per task. 0 means that the metric is ignored.
	Connections float64
	// Cooldown is how long fewer replicas must have been enough before the service is scaled down.
	Cooldown time.Duration
	// Idle is how long the service must have had no client connections before it is scaled to zero, if its
	// range allows zero replicas.
	Idle time.Duration

	always   Range
	schedule schedule
}

// Range is the minimum and maximum number of replicas, both inclusive.
type Range struct{ Min, Max int }

func (r Range) String() string { return fmt.Sprintf("%d-%d", r.Min, r.Max) }

// Clamp returns the number in the range that is closest to n.
func (r Range) Clamp(n int) int { return min(max(n, r.Min), r.Max) }

// Range returns the replica range that applies at the given time, and the label and value that set it.
func (s *Settings) Range(now time.Time) (r Range, label string) {
	if e := s.schedule.at(now); e != nil {
		return e.replicas, api.AutoscaleScheduleLabel + ": " + e.text
	}
	return s.always, api.AutoscaleLabel + "=" + s.always.String()
}

// Most returns the highest number of replicas that the service may have at any time.
func (s *Settings) Most() int {
	most := s.always.Max
	for _, e := range s.schedule.entries {
		most = max(most, e.replicas.Max)
	}
	return most
}

// Parse parses the autoscaling settings from a service's labels. It returns nil if the service has no
// autoscaling labels.
func Parse(labels map[string]string) (*Settings, error) {
	var given []string
	for label := range labels {
		if label == api.AutoscaleLabel || strings.HasPrefix(label, api.AutoscaleLabel+".") || label == api.IdleLabel || label == api.WakeExceptLabel {
			given = append(given, label)
		}
	}
	if len(given) == 0 {
		return nil, nil
	}
	s := &Settings{Cooldown: defaultCooldown, Idle: defaultIdle}
	parsers := map[string]func(value string) error{
		api.AutoscaleLabel:            func(v string) (err error) { s.always, err = parseRange(v); return err },
		api.AutoscaleCPULabel:         func(v string) (err error) { s.CPU, err = parsePercent(v); return err },
		api.AutoscaleMemoryLabel:      func(v string) (err error) { s.Memory, err = parsePercent(v); return err },
		api.AutoscaleConnectionsLabel: func(v string) (err error) { s.Connections, err = parseConnections(v); return err },
		api.AutoscaleScheduleLabel:    func(v string) (err error) { s.schedule, err = parseSchedule(v); return err },
		api.AutoscaleCooldownLabel:    func(v string) (err error) { s.Cooldown, err = parseCooldown(v); return err },
		api.IdleLabel:                 func(v string) (err error) { s.Idle, err = parseIdle(v); return err },
		api.WakeExceptLabel:           func(string) error { return nil }, // This label is parsed as part of api.Settings.
	}
	slices.Sort(given) // Sort the labels so that the error is deterministic.
	for _, label := range given {
		parse, ok := parsers[label]
		if !ok {
			return nil, unknown(label, slices.Sorted(maps.Keys(parsers)))
		}
		if err := parse(labels[label]); err != nil {
			return nil, fmt.Errorf("label %s=%s: %w", label, labels[label], err)
		}
	}
	if given[0] != api.AutoscaleLabel {
		return nil, fmt.Errorf("label %s has no effect without %s, which sets the range of replicas, such as %[2]s=2-10", given[0], api.AutoscaleLabel)
	}
	if last := given[len(given)-1]; !s.MayScaleToZero() && (last == api.IdleLabel || last == api.WakeExceptLabel) {
		return nil, fmt.Errorf("label %s has no effect unless the range of replicas begins with 0, such as %s=0-%d", last, api.AutoscaleLabel, s.always.Max)
	}
	if s.CPU+s.Memory+s.Connections == 0 {
		s.CPU = defaultCPU
	}
	return s, nil
}

// MayScaleToZero reports whether the service is allowed to scale to zero at any time.
func (s *Settings) MayScaleToZero() bool { return s.ScaleToZeroLabel() != "" }

// ScaleToZeroLabel returns the label that allows the service to scale to zero, or "" if no label does.
func (s *Settings) ScaleToZeroLabel() string {
	switch {
	case s.always.Min == 0:
		return api.AutoscaleLabel
	case slices.ContainsFunc(s.schedule.entries, func(e entry) bool { return e.replicas.Min == 0 }):
		return api.AutoscaleScheduleLabel
	}
	return ""
}

// Check returns an error if tasks with the given spec could never exceed one of the autoscaling targets.
func (s *Settings) Check(t *swarm.TaskSpec) error {
	if s.Connections > 0 && slices.ContainsFunc(t.Networks, onHost) {
		return fmt.Errorf("label %s=%.0f: tasks on network host have no connections of their own, because they share the node's "+
			"network: scale on %s or %s instead, or use another network",
			api.AutoscaleConnectionsLabel, s.Connections, api.AutoscaleCPULabel, api.AutoscaleMemoryLabel)
	}
	limits, reserved := resources(t.Resources)
	for _, target := range []struct {
		label   string
		share   float64
		limited bool
		base    string
	}{
		{api.AutoscaleCPULabel, s.CPU, limits.NanoCPUs > 0, "its CPU limit"},
		{api.AutoscaleMemoryLabel, s.Memory, limits.MemoryBytes > 0, "its memory limit"},
		{api.AutoscaleMemoryLabel, s.Memory, reserved.MemoryBytes == 0, "its node's memory"},
	} {
		if target.share > 1 && target.limited {
			return fmt.Errorf(
				"label %s=%.0f%%: a task cannot use more than 100%% of %s; choose a lower target, such as 80%%",
				target.label,
				100*target.share,
				target.base,
			)
		}
	}
	return nil
}

func onHost(a swarm.NetworkAttachmentConfig) bool {
	n, ok := api.Predefined(a.Target)
	return ok && n.ID == api.HostNetwork
}

func unknown(label string, known []string) error {
	if near := nearest.Word(label, known); near != "" {
		return fmt.Errorf("label %s: no such setting; did you mean %s?", label, near)
	}
	return fmt.Errorf("label %s: no such setting; the valid settings are %s", label, strings.Join(known, ", "))
}

func parseRange(v string) (r Range, err error) {
	low, high, _ := strings.Cut(v, "-")
	from, err1 := strconv.ParseUint(low, 10, 64)
	to, err2 := strconv.ParseUint(high, 10, 64)
	switch {
	case err1 != nil || err2 != nil:
		return r, fmt.Errorf("%q must be a range of replicas, such as 2-10", v)
	case from > to:
		return r, fmt.Errorf("the lower end %d is above the upper end %d; write the range as %[2]d-%[1]d", from, to)
	case to == 0:
		return r, fmt.Errorf("the upper end of the range must be at least 1, such as 0-1, so that the next connection starts a " +
			"task; to stop a service permanently, use 'shoal service stop'")
	case to > api.MaxTasks:
		return r, fmt.Errorf("the upper end %d is too high: a service has at most %d tasks; use a range such as 2-10", to, api.MaxTasks)
	}
	return Range{int(from), int(to)}, nil
}

// maxPercent is the highest allowed utilization target. It is above 100 because tasks can use several times
// their reservation.
const maxPercent = 1000

func parsePercent(v string) (float64, error) {
	number, ok := strings.CutSuffix(v, "%")
	n, err := strconv.ParseUint(number, 10, 32)
	if !ok || err != nil || n == 0 || n > maxPercent {
		return 0, fmt.Errorf("must be a percentage from 1%% to %d%%, such as 60%%", maxPercent)
	}
	return float64(n) / 100, nil
}

func parseConnections(v string) (float64, error) {
	n, err := strconv.ParseUint(v, 10, 32)
	if err != nil || n == 0 {
		return 0, errors.New("must be the number of open connections for each replica, such as 100")
	}
	return float64(n), nil
}

func parseIdle(v string) (time.Duration, error) {
	d, err := parse.Duration(v)
	if err != nil || d < 10*time.Second || d > 30*24*time.Hour {
		return 0, errors.New("must be a duration from 10s to 720h, such as 15m")
	}
	return d, nil
}

func parseCooldown(v string) (time.Duration, error) {
	d, err := parse.Duration(v)
	if err != nil || d < time.Second || d > 24*time.Hour {
		return 0, errors.New("must be a duration from 1s to 24h, such as 10m")
	}
	return d, nil
}
