package api

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// Device is a device of the node that a container may use.
type Device struct {
	Host, Container string // Host and Container are the device's paths on the host and in the container.
	// Permissions is the container's access to the device: a combination of r (read), w (write) and m (mknod).
	Permissions string
}

// AllGPUs requests all GPUs of the node.
const AllGPUs = -1

// readDevices parses a list such as /dev/fuse,/dev/sda:/dev/disk:r. Each item has the
// syntax of docker run --device.
func readDevices(v string) ([]Device, error) {
	var all []Device
	for one := range strings.SplitSeq(v, ",") {
		parts := strings.Split(strings.TrimSpace(one), ":")
		d := Device{Host: parts[0], Container: parts[0], Permissions: "rwm"}
		switch len(parts) {
		case 1:
		case 2:
			if isPermissions(parts[1]) {
				d.Permissions = parts[1]
			} else {
				d.Container = parts[1]
			}
		case 3:
			d.Container, d.Permissions = parts[1], parts[2]
		default:
			return nil, fmt.Errorf("%q has too many colons", one)
		}
		switch {
		case !path.IsAbs(d.Host) || !path.IsAbs(d.Container):
			return nil, fmt.Errorf("%q is not an absolute path", one)
		case !isPermissions(d.Permissions):
			return nil, fmt.Errorf("%q is not a valid combination of the permissions r, w and m", d.Permissions)
		}
		all = append(all, d)
	}
	return all, nil
}

func isPermissions(s string) bool {
	return s != "" && strings.Trim(s, "rwm") == "" && len(s) <= 3
}

func readGPUs(v string) (int, error) {
	if v == "all" {
		return AllGPUs, nil
	}
	n, err := strconv.Atoi(v)
	if err == nil && n < 1 {
		err = errors.New("none")
	}
	return n, err
}

func readReady(v string) (skipPortCheck bool, err error) {
	if v != "port" && v != "start" {
		return false, errors.New("neither")
	}
	return v == "start", nil
}

// Docker's API has fields for swap since version 1.52. Clients that use this version or later read and set
// those fields. For all other clients, the swap settings appear as service labels, which older clients send
// back unchanged.
const (
	SwapLabel       = SettingPrefix + "memory-swap"
	SwappinessLabel = SettingPrefix + "memory-swappiness"
)

// UnlimitedSwap is the swap amount that means no limit.
const UnlimitedSwap = -1

func readSwap(v string) (*int64, error) {
	if v == "unlimited" || v == "-1" {
		return new(int64(UnlimitedSwap)), nil
	}
	n, err := parse.Size(v)
	if err != nil || n < 0 {
		return nil, fmt.Errorf("%q is not a valid size", v)
	}
	return &n, nil
}

func readSwappiness(v string) (*int64, error) {
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < 0 || n > 100 {
		return nil, fmt.Errorf("%q is not a number from 0 to 100", v)
	}
	return &n, nil
}

// SwapSettings parses only the swap labels, which is cheaper than parsing all settings when many tasks are listed.
func SwapSettings(labels map[string]string) (s Settings) {
	// Errors are ignored, because the labels were validated when the service was stored.
	if v := labels[SwapLabel]; v != "" {
		s.Swap, _ = readSwap(v)
	}
	if v := labels[SwappinessLabel]; v != "" {
		s.Swappiness, _ = readSwappiness(v)
	}
	return s
}

// PreferLabel is the service label whose value names a node label, such as node.labels.zone. New connections
// to the service go to tasks on nodes that have the same value for that node label as the node that the
// client connected to, if there are such tasks.
const PreferLabel = SettingPrefix + "prefer"

// These prefixes refer to the labels that a user has set on a node, and to the labels that the administrator
// has set on the node's Docker engine.
const (
	nodeLabels   = "node.labels."
	engineLabels = "engine.labels."
)

// IsNodeLabel reports whether a descriptor refers to a node label, such as node.labels.zone or
// engine.labels.zone. As in Docker Swarm, the label name is case-sensitive and the prefix is not.
func IsNodeLabel(descriptor string) bool {
	return len(descriptor) > len(nodeLabels) && hasPrefixFold(descriptor, nodeLabels) ||
		len(descriptor) > len(engineLabels) && hasPrefixFold(descriptor, engineLabels)
}

// Label returns the value of a node label that is given in the form node.labels.zone or engine.labels.zone.
// It returns "" if the node does not have the label.
func (n *Node) Label(descriptor string) string {
	switch {
	case hasPrefixFold(descriptor, nodeLabels):
		return n.Spec.Labels[descriptor[len(nodeLabels):]]
	case hasPrefixFold(descriptor, engineLabels):
		return n.Description.Engine.Labels[descriptor[len(engineLabels):]]
	}
	return ""
}

// readPrefer validates the value of PreferLabel, which names the node label used to route clients to nearby
// tasks. It does not store the value in Settings, because the leader sends the value to the nodes.
func readPrefer(v string, _ *Settings) error {
	if !IsNodeLabel(v) || strings.ContainsAny(v, " \t\r\n,;=") {
		return fmt.Errorf("%q is not a node label", v)
	}
	return nil
}

// RuntimePlugin is the plugin type under which a node description lists the Docker engine's container
// runtimes, except the runtimes that CommonRuntime accepts.
const RuntimePlugin = "Runtime"

// CommonRuntime reports whether a container runtime is available in every Docker engine. The name "" means
// the engine's default runtime.
func CommonRuntime(name string) bool {
	return slices.Contains([]string{"", "runc", "io.containerd.runc.v2", "io.containerd.runtime.v1.linux"}, name)
}

func readRuntime(v string) (string, error) {
	if v == "" || strings.ContainsFunc(v, func(r rune) bool { return r <= ' ' || r > '~' || r == '/' }) {
		return "", fmt.Errorf("%q is not a valid runtime name", v)
	}
	return v, nil
}
