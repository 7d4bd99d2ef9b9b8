package api

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// Quota limits what the services of a stack may use together.
type Quota struct {
	Meta
	Stack string
	QuotaLimits
}

// Kind implements Object.
func (*Quota) Kind() Kind { return KindQuota }

// QuotaLimits are the limits of a Quota. One that is zero does not apply.
type QuotaLimits struct {
	NanoCPUs    int64       `json:",omitempty"`
	MemoryBytes int64       `json:",omitempty"`
	Tasks       int         `json:",omitempty"`
	Ports       []PortRange `json:",omitempty"` // that may be published
}

// Any reports whether any limit applies.
func (l QuotaLimits) Any() bool {
	return l.NanoCPUs > 0 || l.MemoryBytes > 0 || l.Tasks > 0 || len(l.Ports) > 0
}

// Equal reports whether two quotas allow the same.
func (l QuotaLimits) Equal(o QuotaLimits) bool {
	return l.NanoCPUs == o.NanoCPUs && l.MemoryBytes == o.MemoryBytes && l.Tasks == o.Tasks && slices.Equal(l.Ports, o.Ports)
}

// QuotaChange sets those limits that are not nil. Zero, and an empty list, remove one.
type QuotaChange struct {
	Stack       string
	NanoCPUs    *int64      `json:",omitempty"`
	MemoryBytes *int64      `json:",omitempty"`
	Tasks       *int        `json:",omitempty"`
	Ports       []PortRange `json:",omitzero"`
}

// QuotaUse is what quotas count of services.
type QuotaUse struct {
	Tasks       int
	NanoCPUs    int64
	MemoryBytes int64
	// WithoutCPU and WithoutMemory are tasks whose services neither reserve nor limit that,
	// so that nobody knows how much to count.
	WithoutCPU    int `json:",omitempty"`
	WithoutMemory int `json:",omitempty"`
}

// QuotaStatus is a quota with what is used of it.
type QuotaStatus struct {
	Stack    string
	Limits   QuotaLimits
	Used     QuotaUse
	Services []ServiceUse
}

// ServiceUse is the part of a service in a quota.
type ServiceUse struct {
	Name string
	QuotaUse
	Ports []uint32 `json:",omitempty"` // published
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

// PortRanges returns ranges in the syntax of ParsePortRanges.
func PortRanges(all []PortRange) string {
	var list []string
	for _, r := range all {
		list = append(list, r.String())
	}
	return strings.Join(list, ",")
}

// ParsePortRanges reads ports and ranges of them, such as 8000-8099,9000.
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
			return nil, errors.New("must be ports from 1 to 65535, or ranges of them, such as 8000-8099,9000")
		}
		out = append(out, PortRange{uint16(first), uint16(last)})
	}
	slices.SortFunc(out, func(a, b PortRange) int { return int(a.First) - int(b.First) })
	return out, nil
}
