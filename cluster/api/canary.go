package api

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// A canary is a new version of a service that runs next to the current version. It is a separate service that
// receives some of the original service's clients.

// These are the labels of a canary service.
const (
	CanaryOfLabel = SettingPrefix + "canary.of"
	CanaryLabel   = SettingPrefix + "canary"
	// These labels set when a canary is aborted or promoted automatically; see CanaryLimits.
	CanaryErrorsLabel  = CanaryLabel + ".errors"
	CanaryLatencyLabel = CanaryLabel + ".latency"
	CanaryForLabel     = CanaryLabel + ".for"
)

// CanaryCopyLabel marks a canary that was created as a copy of its service. Only such a canary has removed the networks
// and labels that it does not have.
const CanaryCopyLabel = "com.shoal.canary-copy"

// Canary selects which clients of the original service are routed to a canary service.
type Canary struct {
	Of string // Of is the name of the original service.
	// Share is the percentage of all connections or HTTP requests that are routed to the canary.
	Share int `json:",omitempty"`
	// Header and Value, or Cookie, select HTTP requests for the canary instead of a percentage.
	Header string `json:",omitempty"`
	Value  string `json:",omitempty"` // An empty Value matches any header value.
	Cookie string `json:",omitempty"`
}

// ParseCanary parses a canary's traffic rule: a percentage such as 10%, or a request selector of the form
// header:NAME=VALUE or cookie:NAME.
func ParseCanary(v string) (c Canary, err error) {
	if name, ok := strings.CutPrefix(v, "cookie:"); ok && name != "" && !strings.ContainsAny(name, "= ;,\t") {
		return Canary{Cookie: name}, nil
	}
	if rest, ok := strings.CutPrefix(v, "header:"); ok {
		name, value, _ := strings.Cut(rest, "=")
		if name != "" && !strings.ContainsAny(name, " :\t") {
			return Canary{Header: name, Value: value}, nil
		}
	}
	n, err := strconv.Atoi(strings.TrimSuffix(v, "%"))
	if err != nil || n < 0 || n > 100 || !strings.HasSuffix(v, "%") {
		return c, errors.New("must be a percentage from 0% to 100%, header:NAME=VALUE or cookie:NAME")
	}
	return Canary{Share: n}, nil
}

// CanaryOf returns the canary traffic rule in a service's labels, or nil if the service is not a canary.
func CanaryOf(labels map[string]string) *Canary {
	of := labels[CanaryOfLabel]
	if of == "" {
		return nil
	}
	c, err := ParseCanary(labels[CanaryLabel])
	if err != nil {
		return nil // This cannot happen, because the label was validated when the service was stored.
	}
	c.Of = of
	return &c
}

func readCanary(v string, _ *Settings) error {
	_, err := ParseCanary(v)
	return err
}

func readCanaryOf(v string, _ *Settings) error {
	if v == "" {
		return fmt.Errorf("%q is not a service name", v)
	}
	return nil
}

// CanaryLabels returns the labels that make a service the canary of another service.
func CanaryLabels(labels map[string]string) map[string]string {
	out := map[string]string{}
	for l, v := range labels {
		if strings.HasPrefix(l, CanaryLabel) {
			out[l] = v
		}
	}
	return out
}

// OnIngress reports whether nodes route clients to a service's tasks other than through its published ports:
// through the built-in reverse proxy, or because the service is a canary.
func OnIngress(labels map[string]string) bool {
	return RoutesHTTP(labels) || labels[CanaryOfLabel] != ""
}

// CanaryLimits defines when a canary is aborted or promoted automatically.
type CanaryLimits struct {
	Errors *float64 // Errors is the percentage of the canary's HTTP requests that may fail, or nil for no limit.
	// Latency is the time within which 95 % of the canary's HTTP requests must be answered, or 0 for no limit.
	Latency time.Duration
	// For is the time after which the canary is promoted. If it is 0, the canary is never promoted automatically.
	For time.Duration
}

// CanaryLimitsOf returns the canary limits that a service's labels set.
func CanaryLimitsOf(labels map[string]string) (l CanaryLimits) {
	// Errors are ignored, because the labels were validated when the service was stored.
	if v, err := readPercent(labels[CanaryErrorsLabel]); err == nil {
		l.Errors = &v
	}
	l.Latency, _ = parse.Duration(labels[CanaryLatencyLabel])
	l.For, _ = parse.Duration(labels[CanaryForLabel])
	return l
}

// Any reports whether any canary limit is set.
func (l CanaryLimits) Any() bool { return l.Errors != nil || l.Latency > 0 || l.For > 0 }

func readPercent(v string) (float64, error) {
	n, err := strconv.ParseFloat(strings.TrimSuffix(v, "%"), 64)
	if err != nil || !(n >= 0 && n <= 100) || !strings.HasSuffix(v, "%") {
		return 0, fmt.Errorf("%q is not a percentage", v)
	}
	return n, nil
}

// CanaryQuestion asks a node for metrics about the HTTP requests that it routed to a service's canary.
type CanaryQuestion struct {
	Service string // Service is the ID of the original service, not of the canary.
	// Latency is the response time above which a response counts as slow. If it is 0, no response counts as slow.
	Latency time.Duration
}

// CanaryMetrics counts the HTTP requests that a node has routed to a canary since the node's reverse proxy started.
type CanaryMetrics struct {
	Requests uint64
	Failed   uint64 // Failed counts responses with HTTP status 500 or higher.
	Slow     uint64
}
