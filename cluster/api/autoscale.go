package api

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// These service labels configure the autoscaler. Package service/rules/autoscale parses their values.
const (
	AutoscaleLabel            = SettingPrefix + "autoscale"
	AutoscaleCPULabel         = AutoscaleLabel + ".cpu"
	AutoscaleMemoryLabel      = AutoscaleLabel + ".memory"
	AutoscaleConnectionsLabel = AutoscaleLabel + ".connections"
	AutoscaleScheduleLabel    = AutoscaleLabel + ".schedule"
	AutoscaleCooldownLabel    = AutoscaleLabel + ".cooldown"
	IdleLabel                 = SettingPrefix + "idle"
	WakeExceptLabel           = SettingPrefix + "wake.except"
)

// Wake is set for a service that scales to zero while it is unused. The next incoming connection starts a
// task and waits until that task is running.
type Wake struct {
	// Except lists the clients, such as health checkers, that never start a task of a service that is scaled
	// to zero. Their connections do not count as use of the service.
	Except []netip.Prefix `json:",omitempty"`
}

// By reports whether a connection from the given client starts a task of a service that is scaled to zero.
func (w *Wake) By(client netip.Addr) bool {
	return w != nil && !slices.ContainsFunc(w.Except, func(p netip.Prefix) bool { return p.Contains(client) })
}

// Wake returns the settings for starting a task on demand when the service is scaled to zero. It returns nil
// if only a user can start a task.
func (s *Service) Wake() *Wake {
	if s.Spec.Mode.Replicated == nil || !canScaleToZero(s.Spec.Labels) {
		return nil
	}
	settings := s.Settings()
	if settings.Stopped {
		return nil
	}
	return &Wake{Except: settings.WakeExcept}
}

// canScaleToZero reports whether a service can scale to zero, which is the case if one of its autoscaling ranges
// has a minimum of 0.
func canScaleToZero(labels map[string]string) bool {
	words := strings.FieldsFunc(labels[AutoscaleScheduleLabel], func(r rune) bool { return r == ';' || unicode.IsSpace(r) })
	return slices.ContainsFunc(append(words, labels[AutoscaleLabel]), func(r string) bool {
		low, _, isRange := strings.Cut(r, "-")
		n, err := strconv.ParseUint(low, 10, 64)
		return isRange && err == nil && n == 0
	})
}

// readPrefixes parses a comma-separated list of IP addresses and subnets.
func readPrefixes(v string) (out []netip.Prefix, err error) {
	for part := range strings.SplitSeq(v, ",") {
		part = strings.TrimSpace(part)
		p, err := netip.ParsePrefix(part)
		if err != nil {
			a, err := netip.ParseAddr(part)
			if err != nil {
				return nil, err
			}
			p = netip.PrefixFrom(a, a.BitLen())
		}
		out = append(out, p.Masked())
	}
	return out, nil
}

// ScaleStep is a change of a service's number of replicas by its autoscaler.
type ScaleStep struct {
	At       time.Time
	From, To int
	Why      string
}

// Autoscaling is the status of a service's autoscaler: the observed metrics, the desired number of replicas,
// and the reason for that number.
type Autoscaling struct {
	Min, Max int // the range of replicas that currently applies
	Replicas int // the current number of replicas
	Wants    int
	Why      string
	Sees     []string   `json:",omitempty"` // one line for each metric that the autoscaler tracks
	Last     *ScaleStep `json:",omitempty"`
}
