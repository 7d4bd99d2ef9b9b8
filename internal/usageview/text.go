package usageview

import (
	"fmt"
	"strconv"

	"github.com/docker/go-units"
)

// unknown is the placeholder that Docker shows for a metric that is not available.
const unknown = "--"

// CPUText formats the CPU usage as a percentage of one core, as Docker does. A node with two busy cores shows
// 200%, so that the percentages of its tasks add up to the node's percentage.
func (r Row) CPUText() string {
	if !r.Rated {
		return unknown
	}
	return fmt.Sprintf("%.2f%%", 100*r.CPU)
}

// MemoryText returns the memory in use, and its limit.
func (r Row) MemoryText() string {
	if !r.Known {
		return unknown + " / " + unknown
	}
	return units.BytesSize(float64(r.Memory)) + " / " + units.BytesSize(float64(r.Limit))
}

// MemoryShareText returns the memory in use as a percentage of its limit.
func (r Row) MemoryShareText() string {
	if !r.Known {
		return unknown
	}
	return fmt.Sprintf("%.2f%%", 100*float64(r.Memory)/float64(max(1, r.Limit)))
}

// BytesText formats an incoming and an outgoing byte count as "in / out". It returns a placeholder if the row
// has no metrics.
func (r Row) BytesText(in, out uint64) string {
	if !r.Known {
		return unknown
	}
	return units.HumanSizeWithPrecision(float64(in), 3) + " / " + units.HumanSizeWithPrecision(float64(out), 3)
}

// TrafficText returns the network bytes per second.
func (r Row) TrafficText() string {
	if !r.Rated {
		return unknown
	}
	return units.HumanSizeWithPrecision(r.Traffic, 3) + "/s"
}

// OpenedText returns the new connections per second.
func (r Row) OpenedText() string {
	if !r.Rated {
		return unknown
	}
	return strconv.FormatFloat(r.Opened, 'f', 1, 64) + "/s"
}

// CountText formats a counter as a decimal number. It returns a placeholder if the row has no metrics.
func (r Row) CountText(n uint64) string {
	if !r.Known {
		return unknown
	}
	return strconv.FormatUint(n, 10)
}
