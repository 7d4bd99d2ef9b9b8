package api

import (
	"fmt"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// DownAfterLabel is the cluster label that sets how long a node may be unresponsive before it is marked DOWN.
const DownAfterLabel = SettingPrefix + "node-down-after"

// These are the minimum and maximum values of DownAfterLabel. A value below the minimum would have no effect.
const (
	minDownAfter = time.Second
	maxDownAfter = time.Hour
)

// ParseDownAfter reads the value of DownAfterLabel. It returns 0 for "", which selects the default timeouts.
func ParseDownAfter(value string) (time.Duration, error) {
	if value == "" {
		return 0, nil
	}
	d, err := parse.Duration(value)
	if err != nil || d < minDownAfter || d > maxDownAfter {
		return 0, fmt.Errorf("%q must be a duration from 1s to 1h, such as 15s", value)
	}
	return d, nil
}

// DownAfter returns the minimum time for which any node may be unresponsive before it is marked DOWN, or 0 if
// that time is not set. The cluster may be nil.
func (c *Cluster) DownAfter() time.Duration {
	if c == nil {
		return 0
	}
	d, _ := ParseDownAfter(c.Spec.Labels[DownAfterLabel]) // The value was validated when it was set.
	return d
}
