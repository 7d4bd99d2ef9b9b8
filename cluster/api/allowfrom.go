package api

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// AllowFromLabel is the label that lists the clients that may connect to a service; see AllowFrom. If it is
// set on a network, it applies to all services on that network that do not have the label themselves.
const AllowFromLabel = SettingPrefix + "allow-from"

// AllowFrom lists the clients that may connect to the tasks of a service. The zero value allows only the
// service itself.
type AllowFrom []AllowedClient

// AllowedClient is one entry of an AllowFrom list. It matches a service, all services of a stack, or any client.
type AllowedClient struct {
	Service string // the client service's full name, or its short name if both services are in the same stack
	Stack   string
	Any     bool
	// Port restricts the client to one port of the service's tasks. If Port is 0, the client may use any port
	// and protocol.
	Port     uint16
	Protocol string // tcp, udp or sctp; "" if Port is 0
}

// Identity identifies a service in network access rules. An IP address is not suitable for this, because IP
// addresses are reassigned to other services.
type Identity struct {
	Name  string
	Stack string `json:",omitempty"`
	// CanaryOf is set on a canary to the name of the original service. The canary has the same network access
	// as the original service.
	CanaryOf string `json:",omitempty"`
}

// IdentityOf returns the identity of a service, given the spec of the service or of one of its revisions.
func IdentityOf(s *swarm.ServiceSpec) Identity {
	return Identity{Name: s.Name, Stack: s.Labels[StackLabel], CanaryOf: s.Labels[CanaryOfLabel]}
}

func (i Identity) called(name string) bool {
	return name != "" && (i.Name == name || i.CanaryOf == name)
}

// Same reports whether two identities belong to the same service. A canary counts as the same service as its
// original.
func (i Identity) Same(o Identity) bool {
	return i.called(o.Name) || i.called(o.CanaryOf)
}

// These are the keywords in the value of AllowFromLabel.
const (
	allowAny   = "any"
	allowNone  = "none"
	allowStack = "stack:"
)

// ParseAllowFrom reads the value of an AllowFromLabel.
func ParseAllowFrom(v string) (AllowFrom, error) {
	if strings.TrimSpace(v) == allowNone {
		return nil, nil
	}
	var out AllowFrom
	for _, text := range strings.Split(v, ",") {
		c, err := parseAllowedClient(strings.TrimSpace(text))
		if err != nil {
			return nil, err
		}
		if !slices.Contains(out, c) {
			out = append(out, c)
		}
	}
	return out, nil
}

func parseAllowedClient(text string) (c AllowedClient, err error) {
	name, isStack := strings.CutPrefix(text, allowStack)
	name, port, limited := strings.Cut(name, ":")
	if limited {
		if c.Port, c.Protocol, err = parseAllowedPort(port); err != nil {
			return c, err
		}
	}
	switch {
	case name == "" || strings.ContainsFunc(name, notInNames):
		return c, fmt.Errorf("%q is not a valid service or stack name", text)
	case isStack:
		c.Stack = name
	case name == allowNone:
		return c, errors.New("none cannot be combined with a port or with other allowed clients")
	case name == allowAny:
		c.Any = true
	default:
		c.Service = name
	}
	return c, nil
}

func notInNames(r rune) bool {
	return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' || r == '.')
}

func parseAllowedPort(text string) (port uint16, protocol string, err error) {
	number, protocol, given := strings.Cut(text, "/")
	if !given {
		protocol = "tcp"
	}
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || n == 0 || !slices.Contains([]string{"tcp", "udp", "sctp"}, protocol) {
		return 0, "", fmt.Errorf("%q is not a valid port", text)
	}
	return uint16(n), protocol, nil
}

// String returns the allowed client in the syntax of AllowFromLabel.
func (c AllowedClient) String() string {
	out := c.Service
	switch {
	case c.Any:
		out = allowAny
	case c.Stack != "":
		out = allowStack + c.Stack
	}
	if c.Port != 0 {
		out += fmt.Sprintf(":%d/%s", c.Port, c.Protocol)
	}
	return out
}

// Matches reports whether this entry in a service's allow-from label matches the given client. The result
// does not depend on which other services exist, so creating or removing one service never changes the access
// of another service.
func (c AllowedClient) Matches(client, of Identity) bool {
	switch {
	case c.Any:
		return true
	case c.Stack != "":
		return client.Stack == c.Stack
	}
	return client.called(c.Service) || of.Stack != "" && client.Stack == of.Stack && client.called(of.Stack+"_"+c.Service)
}

// readAllowFrom validates the value of the allow-from label, which lists the clients that may connect to a
// service. The value is not stored in the parsed settings, because nodes read the label directly from the
// service or its network.
func readAllowFrom(v string, _ *Settings) error {
	_, err := ParseAllowFrom(v)
	return err
}

// AllowFromOn returns the value of AllowFromLabel that applies to a service on a network: the service's own
// label, or else the network's label. It returns "" if any client may connect.
func AllowFromOn(n *Network, ofService string) string {
	if ofService == "" && n != nil {
		return n.Spec.Labels[AllowFromLabel]
	}
	return ofService
}
