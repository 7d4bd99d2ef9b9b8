package api

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// These cluster labels limit the log store of each node. The flags of "swarm update" have the same names.
const (
	LogsKeepLabel = SettingPrefix + "logs-keep"
	LogsSizeLabel = SettingPrefix + "logs-size"
	LogsDiskLabel = SettingPrefix + "logs-disk"
)

// LogLimitLabels returns the cluster labels that ParseLogLimits reads.
func LogLimitLabels() []string { return []string{LogsKeepLabel, LogsSizeLabel, LogsDiskLabel} }

// LogLimits are the limits of a node's log store. A zero field selects the default.
type LogLimits struct {
	Off  bool          `json:",omitempty"` // no logs are stored
	Keep time.Duration `json:",omitempty"`
	Size int64         `json:",omitempty"` // compressed bytes for each service
	Disk int           `json:",omitempty"` // percent of the file system, for all services together
}

// ParseLogLimits reads the limits of the log store from the cluster's labels.
func ParseLogLimits(labels map[string]string) (l LogLimits, err error) {
	invalid := func(label, want string) (LogLimits, error) {
		return LogLimits{}, fmt.Errorf("--%s %q (label %s): must be %s", strings.TrimPrefix(label, SettingPrefix), labels[label], label, want)
	}
	if v := labels[LogsKeepLabel]; v != "" {
		l.Keep, err = parse.Duration(v)
		if err != nil || l.Keep != 0 && l.Keep < time.Minute {
			return invalid(LogsKeepLabel, "a duration of at least 1m, such as 30d, or 0 to store no logs")
		}
		l.Off = l.Keep == 0
	}
	if v := labels[LogsSizeLabel]; v != "" {
		l.Size, err = parse.Size(v)
		if err != nil || l.Size < 1<<20 {
			return invalid(LogsSizeLabel, "a size of at least 1MB, such as 500MB")
		}
	}
	if v := labels[LogsDiskLabel]; v != "" {
		digits, isPercent := strings.CutSuffix(v, "%")
		l.Disk, err = strconv.Atoi(digits)
		if !isPercent || err != nil || l.Disk < 1 || l.Disk > 90 {
			return invalid(LogsDiskLabel, "a percentage from 1% to 90%")
		}
	}
	return l, nil
}

// LogLimits returns the limits of the log store. The cluster may be nil.
func (c *Cluster) LogLimits() LogLimits {
	if c == nil {
		return LogLimits{}
	}
	l, _ := ParseLogLimits(c.Spec.Labels) // The labels were validated when they were set.
	return l
}
