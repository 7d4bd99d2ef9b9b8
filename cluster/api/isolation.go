package api

import "github.com/shoal-cluster/shoal/cluster/lib/parse"

const (
	// OutboundLabel with the value false keeps the tasks of a service from opening connections to anything but the tasks on
	// their own networks.
	OutboundLabel = SettingPrefix + "outbound"
	// IsolationLabel marks a service of an isolated copy of a stack. Package service/rules/isolation reads and writes it.
	IsolationLabel = "com.shoal.isolation"
)

// BlocksOutbound reports whether the labels of a service forbid outbound connections.
func BlocksOutbound(labels map[string]string) bool {
	value, isSet := labels[OutboundLabel]
	if !isSet {
		return false
	}
	isAllowed, err := parse.Bool(value)
	return err != nil || !isAllowed
}

func readOutbound(value string, s *Settings) error {
	isAllowed, err := parse.Bool(value)
	s.NoOutbound = !isAllowed
	return err
}

// Allowance is something that a preview environment or an isolated copy of a stack may do only after a user has allowed it.
type Allowance string

// The values of Allowance.
const (
	AllowRoutes    Allowance = "routes"
	AllowPorts     Allowance = "ports"
	AllowSchedules Allowance = "schedules"
	AllowOutbound  Allowance = "outbound"
	// AllowPublic removes the login or password of a preview environment. It is no part of a stack's isolation.
	AllowPublic Allowance = "public"
)

// StackIsolation marks a stack as an isolated copy. The leader applies it to every service of the stack.
type StackIsolation struct {
	Allowed []Allowance `json:",omitempty"`
}
