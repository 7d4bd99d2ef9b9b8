package api

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// Quota limits the total resources that the services of a stack may use.
type Quota struct {
	Meta
	Stack string
	QuotaLimits
}

// Kind implements Object.
func (*Quota) Kind() Kind { return KindQuota }

// QuotaLimits holds the limits of a Quota. A zero value means no limit.
type QuotaLimits struct {
	NanoCPUs    int64       `json:",omitempty"`
	MemoryBytes int64       `json:",omitempty"`
	Tasks       int         `json:",omitempty"`
	Ports       []PortRange `json:",omitempty"` // Ports lists the port ranges that the stack may publish.
}

// Any reports whether any limit applies.
func (l QuotaLimits) Any() bool {
	return l.NanoCPUs > 0 || l.MemoryBytes > 0 || l.Tasks > 0 || len(l.Ports) > 0
}

// Equal reports whether two quotas have the same limits.
func (l QuotaLimits) Equal(o QuotaLimits) bool {
	return l.NanoCPUs == o.NanoCPUs && l.MemoryBytes == o.MemoryBytes && l.Tasks == o.Tasks && slices.Equal(l.Ports, o.Ports)
}

// QuotaChange is a request to change a quota. Only limits that are not nil are changed. A zero value or an
// empty list removes the limit.
type QuotaChange struct {
	Stack       string
	NanoCPUs    *int64      `json:",omitempty"`
	MemoryBytes *int64      `json:",omitempty"`
	Tasks       *int        `json:",omitempty"`
	Ports       []PortRange `json:",omitzero"`
}

// QuotaUse is the resource usage of services that counts against a quota.
type QuotaUse struct {
	Tasks       int
	NanoCPUs    int64
	MemoryBytes int64
	// WithoutCPU and WithoutMemory count the tasks whose service sets neither a reservation nor a limit for
	// CPU or memory, respectively. The quota usage of such tasks is unknown.
	WithoutCPU    int `json:",omitempty"`
	WithoutMemory int `json:",omitempty"`
}

// QuotaStatus is a quota together with its current usage.
type QuotaStatus struct {
	Stack    string
	Limits   QuotaLimits
	Used     QuotaUse
	Services []ServiceUse
}

// ServiceUse is one service's share of the usage of a quota.
type ServiceUse struct {
	Name string
	QuotaUse
	Ports []uint32 `json:",omitempty"` // Ports lists the ports that the service publishes.
}

// PortRange is a range of ports. Both ends are included.
type PortRange struct{ First, Last uint16 }

// Contains reports whether a port is in the range.
func (r PortRange) Contains(port uint32) bool {
	return port >= uint32(r.First) && port <= uint32(r.Last)
}

func (r PortRange) String() string {
	if r.First == r.Last {
		return strconv.Itoa(int(r.First))
	}
	return strconv.Itoa(int(r.First)) + "-" + strconv.Itoa(int(r.Last))
}

// PortRanges formats port ranges in the syntax that ParsePortRanges accepts.
func PortRanges(all []PortRange) string {
	var list []string
	for _, r := range all {
		list = append(list, r.String())
	}
	return strings.Join(list, ",")
}

// JoinPorts returns the fewest ranges that contain the given ports, in ascending order.
func JoinPorts(ports []uint16) (ranges []PortRange) {
	for _, port := range slices.Sorted(slices.Values(ports)) {
		if n := len(ranges); n > 0 && port-ranges[n-1].Last <= 1 {
			ranges[n-1].Last = port
		} else {
			ranges = append(ranges, PortRange{First: port, Last: port})
		}
	}
	return ranges
}

// ParsePortRanges parses a list of ports and port ranges, such as 8000-8099,9000.
func ParsePortRanges(text string) ([]PortRange, error) {
	out := []PortRange{}
	for part := range strings.SplitSeq(text, ",") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		low, high, isRange := strings.Cut(part, "-")
		if !isRange {
			high = low
		}
		first, errFirst := strconv.ParseUint(low, 10, 16)
		last, errLast := strconv.ParseUint(high, 10, 16)
		if errFirst != nil || errLast != nil || first == 0 || last < first {
			return nil, errors.New("must be ports from 1 to 65535, or port ranges, such as 8000-8099,9000")
		}
		out = append(out, PortRange{uint16(first), uint16(last)})
	}
	slices.SortFunc(out, func(a, b PortRange) int { return int(a.First) - int(b.First) })
	return out, nil
}
