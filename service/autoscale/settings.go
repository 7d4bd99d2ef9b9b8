// Package autoscale decides how many replicas a service should have. It is pure: labels,
// figures and the time go in, and a number with its reason comes out.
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

	"shoal/internal/api"
	"shoal/internal/nearest"
)

const (
	// defaultCPU applies if no label names a figure to follow.
	defaultCPU = 0.7
	// defaultCooldown is the same as that of the Kubernetes autoscaler.
	defaultCooldown = 5 * time.Minute
	defaultIdle     = 15 * time.Minute
)

// Settings are the parsed labels of a service.
type Settings struct {
	// CPU and Memory are the shares that each task should use; 0 if they do not matter.
	CPU, Memory float64
	// Connections is how many each task should have open; 0 if they do not matter.
	Connections float64
	// Cooldown is how long fewer replicas must be enough before some are removed.
	Cooldown time.Duration
	// Idle is how long no client must have been connected before all are removed, if the
	// range allows that.
	Idle time.Duration

	always   Range
	schedule schedule
}

// Range limits the number of replicas. Both ends are included.
type Range struct{ Min, Max int }

func (r Range) String() string { return fmt.Sprintf("%d-%d", r.Min, r.Max) }

// Clamp returns the number in the range that is closest to n.
func (r Range) Clamp(n int) int { return min(max(n, r.Min), r.Max) }

// Range returns the range in force at a time, and the label that sets it, with its value.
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

// Parse reads the autoscaler's settings among the labels of a service. It returns nil if
// there are none.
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
		api.WakeExceptLabel:           func(string) error { return nil }, // part of api.Settings
	}
	slices.Sort(given) // the same error each time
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
	if last := given[len(given)-1]; !s.MaySleep() && (last == api.IdleLabel || last == api.WakeExceptLabel) {
		return nil, fmt.Errorf("label %s has no effect unless the range of replicas begins with 0, such as %s=0-%d", last, api.AutoscaleLabel, s.always.Max)
	}
	if s.CPU+s.Memory+s.Connections == 0 {
		s.CPU = defaultCPU
	}
	return s, nil
}

// MaySleep reports whether the service may have no replicas at some time.
func (s *Settings) MaySleep() bool { return s.SleepLabel() != "" }

// SleepLabel returns the label that allows the service to have no replicas; "" if none does.
func (s *Settings) SleepLabel() string {
	switch {
	case s.always.Min == 0:
		return api.AutoscaleLabel
	case slices.ContainsFunc(s.schedule.entries, func(e entry) bool { return e.replicas.Min == 0 }):
		return api.AutoscaleScheduleLabel
	}
	return ""
}

// Check returns an error if such tasks can never exceed a target.
func (s *Settings) Check(t *swarm.TaskSpec) error {
	if s.Connections > 0 && slices.ContainsFunc(t.Networks, onHost) {
		return fmt.Errorf("label %s=%.0f: tasks on network host have no connections of their own, as they share those of their node: follow %s or %s, or use another network",
			api.AutoscaleConnectionsLabel, s.Connections, api.AutoscaleCPULabel, api.AutoscaleMemoryLabel)
	}
	limits, reserved := resources(t.Resources)
	for _, target := range []struct {
		label   string
		share   float64
		limited bool
		base    string
	}{
		{api.AutoscaleCPULabel, s.CPU, limits.NanoCPUs > 0, "the limit of its CPU"},
		{api.AutoscaleMemoryLabel, s.Memory, limits.MemoryBytes > 0, "the limit of its memory"},
		{api.AutoscaleMemoryLabel, s.Memory, reserved.MemoryBytes == 0, "its node's memory"},
	} {
		if target.share > 1 && target.limited {
			return fmt.Errorf("label %s=%.0f%%: a task cannot use more than 100%% of %s; a target is, for example, 80%%", target.label, 100*target.share, target.base)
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
	return fmt.Errorf("label %s: no such setting; there are %s", label, strings.Join(known, ", "))
}

func parseRange(v string) (r Range, err error) {
	low, high, _ := strings.Cut(v, "-")
	from, err1 := strconv.ParseUint(low, 10, 64)
	to, err2 := strconv.ParseUint(high, 10, 64)
	switch {
	case err1 != nil || err2 != nil:
		return r, fmt.Errorf("%q must be a range of replicas, such as 2-10", v)
	case from > to:
		return r, fmt.Errorf("the lower end %d is above the upper end %d; a range is, for example, %[2]d-%[1]d", from, to)
	case to == 0:
		return r, fmt.Errorf("the range must end with at least 1, such as 0-1: then the next connection starts a task; 'shoal service stop' stops a service for good")
	case to > api.MaxTasks:
		return r, fmt.Errorf("the upper end %d is too high: a service has at most %d tasks; a range is, for example, 2-10", to, api.MaxTasks)
	}
	return Range{int(from), int(to)}, nil
}

// maxPercent allows for tasks that use several times their reservation.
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
	d, err := time.ParseDuration(v)
	if err != nil || d < 10*time.Second || d > 30*24*time.Hour {
		return 0, errors.New("must be a duration from 10s to 720h, such as 15m")
	}
	return d, nil
}

func parseCooldown(v string) (time.Duration, error) {
	d, err := time.ParseDuration(v)
	if err != nil || d < time.Second || d > 24*time.Hour {
		return 0, errors.New("must be a duration from 1s to 24h, such as 10m")
	}
	return d, nil
}
