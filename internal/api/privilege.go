package api

import (
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// Privilege is something in a service's spec that reaches beyond its containers. Whoever may
// create services with it can usually become root on a node.
type Privilege struct {
	Name  string // as in the lists of what a role allows
	Value string // such as the path of a bind mount; "" if there is only one
	Field string // where the spec asks for it, for messages
}

// Names of privileges, apart from those to use objects of other stacks.
const (
	PrivilegeHostNetwork   = "host-network"   // to be on the nodes' own networks
	PrivilegeAll           = "privileged"     // to have all privileges of the node
	PrivilegeBind          = "bind"           // a path of the node
	PrivilegeCapability    = "capability"     // an added capability
	PrivilegeUnconfined    = "unconfined"     // without seccomp, AppArmor or SELinux, or with one's own profile
	PrivilegeDevice        = "device"         // devices and GPUs of the node
	PrivilegeVolumeOptions = "volume-options" // a volume whose options or driver say what is mounted
	PrivilegeLogDriver     = "log-driver"     // a log driver that sends to addresses of the node itself
	PrivilegeRuntime       = "runtime"        // a runtime that the engine has beside its usual one
)

// String returns the privilege as a role allows it.
func (p Privilege) String() string {
	if p.Value == "" {
		return p.Name
	}
	return p.Name + ":" + p.Value
}

// Privileges returns what the settings need.
func (s Settings) Privileges() (out []Privilege) {
	for _, known := range KnownSettings {
		if known.Needs == nil {
			continue
		}
		if p, needed := known.Needs(&s); needed {
			p.Field = "label " + known.Label
			out = append(out, p)
		}
	}
	return out
}

// The following functions return what the value of a field needs; see ServiceFields.

func labelPrivileges(labels map[string]string) []Privilege {
	return SelectSettings(labels, func(s Setting) bool { return s.Needs != nil }).Privileges()
}

func networkPrivileges(a swarm.NetworkAttachmentConfig) []Privilege {
	n, ok := Predefined(a.Target)
	if !ok {
		return nil
	}
	return []Privilege{{PrivilegeHostNetwork, "", "network " + n.Spec.Name}}
}

func capabilityPrivileges(name string) []Privilege {
	name = strings.TrimPrefix(strings.ToUpper(name), "CAP_")
	return []Privilege{{PrivilegeCapability, name, "cap-add " + name}}
}

func seccompPrivileges(o *swarm.SeccompOpts) []Privilege {
	if o.Mode == "" || o.Mode == swarm.SeccompModeDefault {
		return nil
	}
	return []Privilege{{PrivilegeUnconfined, "", "seccomp profile " + string(o.Mode)}}
}

func appArmorPrivileges(o *swarm.AppArmorOpts) []Privilege {
	if o.Mode == "" || o.Mode == swarm.AppArmorModeDefault {
		return nil
	}
	return []Privilege{{PrivilegeUnconfined, "", "AppArmor mode " + string(o.Mode)}}
}

func selinuxPrivileges(*swarm.SELinuxContext) []Privilege {
	return []Privilege{{PrivilegeUnconfined, "", "SELinux context"}}
}

func mountPrivileges(m mount.Mount) []Privilege {
	switch m.Type {
	case mount.TypeVolume, "":
		if o := m.VolumeOptions; o != nil && o.DriverConfig != nil && (len(o.DriverConfig.Options) > 0 || o.DriverConfig.Name != "" && o.DriverConfig.Name != "local") {
			return []Privilege{{PrivilegeVolumeOptions, "", fmt.Sprintf("driver and options of volume %s", m.Source)}}
		}
	case mount.TypeTmpfs, mount.TypeImage:
	default: // bind, and whatever comes
		return []Privilege{{PrivilegeBind, path.Clean(m.Source), fmt.Sprintf("mount of %s", m.Source)}}
	}
	return nil
}

// logDriverPrivileges returns the privileges to have an engine send a service's log to sockets and
// addresses that only programs on the node can reach. A driver's default address is meant for
// containers.
func logDriverPrivileges(d *swarm.Driver) (out []Privilege) {
	if d == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(d.Options)) {
		if value := d.Options[key]; namesAddress(key) && value != "" && !isDefaultAddress(key, value) && onNode(value) {
			out = append(out, Privilege{PrivilegeLogDriver, d.Name, fmt.Sprintf("log option %s=%s, an address of the node", key, value)})
		}
	}
	return out
}

// namesAddress reports whether an option of a log driver is an address, as syslog-address,
// splunk-url and awslogs-endpoint are.
func namesAddress(key string) bool {
	return slices.ContainsFunc([]string{"address", "url", "endpoint"}, func(end string) bool { return strings.HasSuffix(strings.ToLower(key), end) })
}

// isDefaultAddress reports whether an option says what holds without it. Only fluentd has a default
// that people write out.
func isDefaultAddress(key, value string) bool {
	return key == "fluentd-address" && slices.Contains([]string{"localhost:24224", "127.0.0.1:24224"}, strings.TrimPrefix(value, "tcp://"))
}

// onNode reports whether an address, with or without a scheme, is a socket or a file of the node, or
// one that only the node itself reaches.
func onNode(address string) bool {
	address = strings.TrimSpace(address)
	if !strings.Contains(address, "://") {
		address = "tcp://" + address
	}
	u, err := url.Parse(address)
	if err != nil {
		return true // the engine may read it in another way
	}
	host := strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
	if host == "" || strings.HasPrefix(u.Scheme, "unix") || strings.HasSuffix(host, ".localhost") ||
		slices.Contains([]string{"localhost", "localhost.localdomain", "ip6-localhost", "ip6-loopback"}, host) { // as in /etc/hosts
		return true
	}
	if a, err := netip.ParseAddr(host); err == nil {
		return OnlyFromNode(a)
	}
	// Some resolvers read 127.1 and 0x7f000001 as addresses. No domain ends with a number.
	last := host[strings.LastIndexByte(host, '.')+1:]
	return last != "" && last[0] >= '0' && last[0] <= '9'
}

// OnlyFromNode reports whether an address is one that only a node itself reaches: its own services, or the metadata
// of its cloud.
func OnlyFromNode(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	return a.IsLoopback() || a.IsUnspecified() || a.IsLinkLocalUnicast()
}
