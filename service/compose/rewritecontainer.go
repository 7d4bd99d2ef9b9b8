package compose

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// rewriteNamespaces converts the fields that share a namespace with the node to a setting of the service.
func (r *rewriter) rewriteNamespaces(path string, s *types.ServiceConfig) {
	var shared []string
	for _, n := range []struct{ field, namespace, value string }{
		{"cgroup", "cgroup", s.Cgroup}, {"ipc", "ipc", s.Ipc}, {"pid", "pid", s.Pid}, {"userns_mode", "user", s.UserNSMode}, {"uts", "uts", s.Uts},
	} {
		switch {
		case n.value == "host":
			shared = append(shared, n.namespace)
		case n.value == "" || n.value == "private" || n.value == "shareable":
		case strings.HasPrefix(n.value, servicePrefix) && slices.Contains(namespaceFields[:], n.field):
		case strings.HasPrefix(n.value, servicePrefix) || strings.HasPrefix(n.value, "container:"):
			r.refuse(path+"."+n.field, "%s is not supported: use service:NAME in network_mode, pid or ipc", n.value)
		default:
			r.warn(path+"."+n.field, "%q is ignored: only host is supported", n.value)
		}
	}
	if len(shared) > 0 {
		setLabel(s, api.HostNamespacesLabel, strings.Join(shared, ","))
	}
}

// rewriteGPUs converts requests for particular GPUs to a number of GPUs, because their IDs differ between nodes.
func rewriteGPUs(s *types.ServiceConfig) {
	counted := func(requests []types.DeviceRequest) []types.DeviceRequest {
		requests = slices.Clone(requests)
		for i, request := range requests {
			if len(request.IDs) > 0 && !slices.Contains(request.IDs, "all") {
				requests[i].Count = types.DeviceCount(len(request.IDs))
			}
		}
		return requests
	}
	s.Gpus = counted(s.Gpus)
	if given := s.Deploy.Resources.Reservations; given != nil {
		reservations := *given
		reservations.Devices = counted(given.Devices)
		s.Deploy.Resources.Reservations = &reservations
	}
}

// defaultCPUPeriod is the kernel's default for cpu_period, in microseconds.
const defaultCPUPeriod = 100_000

// rewriteLimits converts the limits for CPU time and swap.
func (r *rewriter) rewriteLimits(path string, s *types.ServiceConfig) {
	limits := copied(s.Deploy.Resources.Limits)
	if limits.Pids < 0 { // Docker Compose accepts -1 for no limit.
		limits.Pids = 0
		s.Deploy.Resources.Limits = &limits
	}
	switch {
	case s.CPUQuota <= 0:
	case s.CPUS != 0 || limits.NanoCPUs != 0:
		r.refuse(path+".cpu_quota", "conflicts with the limit in cpus: remove one of them")
	default:
		s.CPUS = float32(s.CPUQuota) / float32(cmp.Or(s.CPUPeriod, defaultCPUPeriod))
	}
	memory := cmp.Or(s.MemLimit, limits.MemoryBytes)
	switch swap := s.MemSwapLimit; {
	case swap == 0, swap < 0 && memory == 0:
	case memory == 0:
		r.warn(path+".memswap_limit", "ignored: the service has no memory limit; set mem_limit")
	case swap < 0:
		setLabel(s, api.SwapLabel, "unlimited")
	case swap < memory:
		r.refuse(path+".memswap_limit", "%d bytes is less than the memory limit of %d bytes, which it includes", swap, memory)
	default:
		setLabel(s, api.SwapLabel, strconv.FormatInt(int64(swap-memory), 10))
	}
	// The model has 0 also for a missing field.
	if _, written := r.checker.places[path+".mem_swappiness"]; s.MemSwappiness > 0 || s.MemSwappiness == 0 && written {
		setLabel(s, api.SwappinessLabel, strconv.FormatInt(int64(s.MemSwappiness), 10))
	}
}

// nodeArchitectures maps the architectures of image platforms to the names that nodes report.
var nodeArchitectures = map[string]string{
	"amd64": "x86_64", "x86_64": "x86_64", "x86-64": "x86_64", "arm64": "aarch64", "aarch64": "aarch64",
	"ppc64le": "ppc64le", "s390x": "s390x", "riscv64": "riscv64",
}

// rewritePlatform converts platform to a placement constraint, because a node runs only images of its own platform.
func (r *rewriter) rewritePlatform(path string, s *types.ServiceConfig) {
	if s.Platform == "" || s.Platform == "linux" {
		return
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(strings.ToLower(s.Platform), "linux/"), "/")
	architecture, ok := nodeArchitectures[name]
	if !ok {
		r.warn(path+".platform", "%s is ignored: each node uses the image for its own platform", s.Platform)
		return
	}
	placement := &s.Deploy.Placement
	placement.Constraints = append(slices.Clip(placement.Constraints), "node.platform.arch=="+architecture)
}

// setSecurityOptions converts security_opt.
func (c converter) setSecurityOptions(out *Service, s types.ServiceConfig) (wrong error) {
	p := out.Spec.TaskTemplate.ContainerSpec.Privileges
	for _, option := range s.SecurityOpt {
		name, value := cutOption(option)
		known := true
		switch {
		case name == "no-new-privileges":
			on, err := parse.Bool(cmp.Or(value, "true"))
			p.NoNewPrivileges, known = on, err == nil
		case name == "seccomp" && value == "unconfined":
			p.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined}
		case name == "apparmor" && value == "unconfined":
			p.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDisabled}
		case name == "seccomp" && value == "builtin", name == "apparmor" && value == "docker-default":
		case name == "label":
			p.SELinuxContext = cmp.Or(p.SELinuxContext, &swarm.SELinuxContext{})
			known = setSELinuxLabel(p.SELinuxContext, value)
		default:
			known = false
		}
		if !known {
			wrong = errors.Join(wrong, c.checker.errorAt("services."+out.Key+".security_opt",
				"%q is not supported: use no-new-privileges, seccomp=unconfined, apparmor=unconfined or label=...", option))
		}
	}
	return wrong
}

func setSELinuxLabel(context *swarm.SELinuxContext, label string) (known bool) {
	part, value, _ := strings.Cut(label, ":")
	switch part {
	case "disable":
		context.Disable = true
	case "user":
		context.User = value
	case "role":
		context.Role = value
	case "type":
		context.Type = value
	case "level":
		context.Level = value
	default:
		return false
	}
	return true
}

// EscapeTemplates keeps "{{" in the values of environment variables as it is. Nodes expand these values as templates,
// and Docker Compose does not.
func EscapeTemplates(env []string) {
	for i, variable := range env {
		if name, value, ok := strings.Cut(variable, "="); ok {
			env[i] = name + "=" + strings.ReplaceAll(value, "{{", `{{"{{"}}`)
		}
	}
}
