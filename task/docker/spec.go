package docker

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/go-connections/nat"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The com.docker.swarm labels are those that Docker Swarm puts on containers and that other tools look for. A
// node uses the com.shoal labels to recognize its own containers.
const (
	labelTask        = "com.docker.swarm.task"
	labelTaskID      = "com.docker.swarm.task.id"
	labelTaskName    = "com.docker.swarm.task.name"
	labelNodeID      = "com.docker.swarm.node.id"
	labelServiceID   = "com.docker.swarm.service.id"
	labelServiceName = "com.docker.swarm.service.name"
	labelPrefix      = "com.shoal."
	labelCluster     = "com.shoal.cluster.id"
	labelNetwork     = "com.shoal.network.id"
	labelPorts       = "com.shoal.ports" // The host ports that the node chose, such as "49153/tcp,49154/udp".
)

// These constants are the Docker API versions that introduced each feature.
const (
	severalNetworks  = "1.44" // Attaching several networks when a container is created.
	startInterval    = "1.44"
	createMountpoint = "1.42"
	volumeSubpath    = "1.45"
	// Before this API version, a read-only bind mount leaves its submounts writable, and the engine ignores
	// the option that makes them read-only.
	recursiveReadOnly = "1.44"
	tmpfsOptions      = "1.46"
	imageMounts       = "1.48"
)

// compiled holds the Docker container configuration that was generated for a task.
type compiled struct {
	name     string
	config   *container.Config
	host     *container.HostConfig
	networks []attachment
}

// attachment describes how a task's container is attached to a Docker network.
type attachment struct {
	name string
	api.Attachment
	ipv6    netip.Addr        // The zero value means that the task has no IPv6 address on this network.
	options map[string]string // Options for the engine and its network driver, such as sysctls of the interface.
	aliases []string          // DNS aliases that the engine resolves.
}

// settings converts a network attachment to Docker's endpoint settings. Aliases on cluster networks are
// omitted, because the engine would resolve them only to local containers, whether or not these containers
// are ready.
func (a attachment) settings() *network.EndpointSettings {
	ipam := &network.EndpointIPAMConfig{}
	if a.Addr.IsValid() {
		ipam.IPv4Address = a.Addr.Addr().String()
	} else {
		ipam = nil // The engine chooses the IP address.
	}
	if a.ipv6.IsValid() {
		ipam.IPv6Address = a.ipv6.String()
	}
	return &network.EndpointSettings{IPAMConfig: ipam, DriverOpts: a.options, Aliases: a.aliases}
}

// compile converts a task to a Docker container configuration. It rejects settings that the engine does not
// support, because silently dropping a limit or a privilege is worse than a task that does not start.
func compile(s *api.NodeState, a *api.Assignment, networks map[string]string, dns []string, version string) (*compiled, error) {
	t, spec := a.Task, &a.Revision.Spec
	cs := spec.TaskTemplate.ContainerSpec
	if cs == nil {
		return nil, refuse("the task is not a container")
	}
	if err := supported(cs, version); err != nil {
		return nil, err
	}
	cs, err := api.PlaceholdersOf(spec, t, s.Node).Fill(cs)
	if err != nil {
		return nil, refuse("%s", oneLine(err.Error()))
	}
	c := &compiled{name: api.TaskName(spec.Name, t)}

	health, labels := healthFor(cs.Healthcheck, version), map[string]string{}
	maps.Copy(labels, cs.Labels)
	// Nodes trust com.shoal.* labels, so users must not be able to set them.
	maps.DeleteFunc(labels, func(l, _ string) bool { return strings.HasPrefix(l, labelPrefix) })
	maps.Copy(labels, readyLabels(spec, t.MustListen))
	if h := cs.Healthcheck; h != nil && h.StartInterval != 0 && health.StartInterval == 0 {
		labels[labelStartInterval] = h.StartInterval.String()
	}
	maps.Copy(labels, map[string]string{
		labelTask: "", labelTaskID: t.ID, labelTaskName: c.name, labelNodeID: t.NodeID,
		labelServiceID: t.ServiceID, labelServiceName: spec.Name, labelCluster: s.ClusterID,
	})
	ports := hostModePorts(spec)
	host, domain, env := splitHostname(cmp.Or(cs.Hostname, t.Data().Hostname), cs.Env, s, a)
	c.config = &container.Config{
		Image: cs.Image, Labels: labels,
		Entrypoint: cs.Command, Cmd: cs.Args,
		Hostname: host, Domainname: domain, Env: append(slices.Clip(env), genericEnv(t.Generic)...),
		WorkingDir: cs.Dir, User: cs.User, Tty: cs.TTY, OpenStdin: cs.OpenStdin,
		Healthcheck: health, StopSignal: cs.StopSignal, StopTimeout: seconds(cs.StopGracePeriod),
		ExposedPorts: exposed(ports),
	}
	c.host = &container.HostConfig{
		// Disable Docker's restart policy, because only the orchestrator decides whether and where a task restarts.
		RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyDisabled},
		Resources:      resources(cs, spec.TaskTemplate.Resources),
		GroupAdd:       cs.Groups,
		PortBindings:   ports,
		Mounts:         cs.Mounts,
		ReadonlyRootfs: cs.ReadOnly,
		Isolation:      cs.Isolation,
		Init:           cs.Init,
		Sysctls:        cs.Sysctls,
		CapAdd:         cs.CapabilityAdd,
		CapDrop:        cs.CapabilityDrop,
		OomScoreAdj:    int(cs.OomScoreAdj),
		SecurityOpt:    securityOptions(cs.Privileges),
		ExtraHosts:     extraHosts(cs.Hosts),
	}
	if o := t.OneOff; o != nil {
		c.config.StdinOnce = cs.OpenStdin // Close the container's stdin when the attached client closes its input.
		c.host.ConsoleSize = [2]uint{o.Size.Height, o.Size.Width}
	}
	if d := cs.DNSConfig; d != nil {
		c.host.DNS, c.host.DNSSearch, c.host.DNSOptions = d.Nameservers, d.Search, d.Options
	}
	if d := spec.TaskTemplate.LogDriver; d != nil {
		c.host.LogConfig = container.LogConfig{Type: d.Name, Config: d.Options}
	}
	settings, err := api.ReadSettings(spec.Labels)
	if err != nil {
		return nil, refuse("%v", err)
	}
	if err := setSecretVariables(c.config, spec.TaskTemplate.ContainerSpec.Env, s, a); err != nil {
		return nil, err
	}
	markPreStart(labels, settings.PreStart)
	privileges(c.host, settings)
	limitSwap(&c.host.Resources, settings)
	options := map[string]map[string]string{}
	for _, n := range spec.TaskTemplate.Networks {
		options[n.Target] = engineOptions(n)
	}
	for _, at := range t.Networks {
		c.networks = append(
			c.networks,
			attachment{name: networks[at.NetworkID], Attachment: at, ipv6: at.IPv6(s.Networks[at.NetworkID]), options: options[at.NetworkID]},
		)
	}
	if len(c.networks) > 0 {
		c.host.DNS = slices.Concat(dns, c.host.DNS)
	}
	for _, n := range api.PredefinedOf(&spec.TaskTemplate) {
		c.networks = append(c.networks, attachment{name: n.Spec.Name, options: options[n.ID]})
	}
	for _, n := range api.NodeLocalNetworks(&spec.TaskTemplate, s.Network) {
		at := attachment{name: networks[n.ID], options: options[n.ID], aliases: nodeLocalAliases(a, n.ID)}
		at.Addr = nodeLocalAddress(a, n.ID)
		c.networks = append(c.networks, at)
	}
	if len(c.networks) > 0 {
		c.host.NetworkMode = container.NetworkMode(c.networks[0].name)
	}
	if err := c.joinOwner(s, a, settings); err != nil {
		return nil, err
	}
	if err := c.setNamespaces(settings); err != nil {
		return nil, err
	}
	return c, nil
}

// healthFor returns a health check that the engine's API version accepts. If the engine does not support the
// start interval, that field is cleared and shoal emulates the interval (see earlyCheck).
func healthFor(h *container.HealthConfig, version string) *container.HealthConfig {
	if h == nil || h.StartInterval == 0 || !versions.LessThan(version, startInterval) {
		return h
	}
	c := *h
	c.StartInterval = 0
	return &c
}

// supported returns an error if a container spec uses a feature that this node or its engine does not support.
func supported(cs *swarm.ContainerSpec, version string) error {
	needs := func(what, since string) error {
		if versions.LessThan(version, since) {
			return refuse("%s needs an engine with API %s; this one has %s", what, since, version)
		}
		return nil
	}
	switch {
	case cs.Privileges != nil && cs.Privileges.CredentialSpec != nil:
		return refuse("credential specs are for Windows containers")
	}
	for _, m := range cs.Mounts {
		var err error
		switch {
		case m.Type == mount.TypeCluster:
			err = refuse("mount %s: cluster volumes are not supported", m.Target)
		case m.Type == mount.TypeImage:
			err = needs("mount "+m.Target+": an image", imageMounts)
		case m.BindOptions != nil && m.BindOptions.CreateMountpoint && !fitsLegacyBind(m):
			err = needs("mount "+m.Target+": bind-create-src", createMountpoint)
		case m.BindOptions != nil && m.BindOptions.ReadOnlyForceRecursive:
			err = needs("mount "+m.Target+": bind-recursive=readonly", recursiveReadOnly)
		case m.VolumeOptions != nil && m.VolumeOptions.Subpath != "":
			err = needs("mount "+m.Target+": volume-subpath", volumeSubpath)
		case m.TmpfsOptions != nil && len(m.TmpfsOptions.Options) > 0 && !isExecutableTmpfs(m):
			err = needs("mount "+m.Target+": tmpfs options", tmpfsOptions)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func refuse(format string, args ...any) error {
	return &engineError{text: fmt.Sprintf(format, args...), kind: errdefs.ErrInvalidArgument}
}

// seconds converts a stop grace period to whole seconds, as the engine requires. It rounds up, so that a
// container never gets less time than requested.
func seconds(d *time.Duration) *int {
	if d == nil {
		return nil
	}
	n := int((*d + time.Second - 1) / time.Second)
	return &n
}

// resources returns a container's resource limits. Reservations are not passed to the engine, because only
// the scheduler uses them.
func resources(cs *swarm.ContainerSpec, want *swarm.ResourceRequirements) container.Resources {
	r := container.Resources{Ulimits: cs.Ulimits}
	if want == nil || want.Limits == nil {
		return r
	}
	r.NanoCPUs, r.Memory = want.Limits.NanoCPUs, want.Limits.MemoryBytes
	if pids := want.Limits.Pids; pids > 0 {
		r.PidsLimit = &pids
	}
	return r
}

// limitSwap applies a service's swap settings to a container. Docker's MemorySwap is the sum of memory and swap.
func limitSwap(r *container.Resources, s api.Settings) {
	r.MemorySwappiness = s.Swappiness
	switch {
	case s.Swap == nil:
	case *s.Swap == api.UnlimitedSwap:
		r.MemorySwap = -1
	default:
		r.MemorySwap = r.Memory + *s.Swap
	}
}

// hostModePorts returns the port bindings that a task publishes in host mode on its own node. Ports published
// through the routing mesh are not part of the container's configuration.
func hostModePorts(spec *swarm.ServiceSpec) nat.PortMap {
	if spec.EndpointSpec == nil {
		return nil
	}
	var ports nat.PortMap
	bound := api.HostIPsOf(spec.Labels)
	for _, p := range spec.EndpointSpec.Ports {
		if p.PublishMode != swarm.PortConfigPublishModeHost {
			continue
		}
		if ports == nil {
			ports = nat.PortMap{}
		}
		proto := cmp.Or(string(p.Protocol), "tcp")
		port := nat.Port(strconv.Itoa(int(p.TargetPort)) + "/" + proto)
		b := nat.PortBinding{}
		if p.PublishedPort != 0 { // Without a published port number, the engine chooses the host port.
			b.HostPort = strconv.Itoa(int(p.PublishedPort))
		}
		addrs := bound.Of(proto, uint16(p.PublishedPort))
		if len(addrs) == 0 {
			ports[port] = append(ports[port], b)
		}
		for _, a := range addrs {
			b.HostIP = a.String()
			ports[port] = append(ports[port], b)
		}
	}
	return ports
}

func exposed(ports nat.PortMap) nat.PortSet {
	if len(ports) == 0 {
		return nil
	}
	set := nat.PortSet{}
	for p := range ports {
		set[p] = struct{}{}
	}
	return set
}

// portConfigs converts Docker port bindings to Swarm port configs in host mode, sorted and without
// duplicates. It is the inverse of hostModePorts.
func portConfigs(ports nat.PortMap) []swarm.PortConfig {
	var ps []swarm.PortConfig
	for port, bindings := range ports {
		for _, b := range bindings {
			n, err := strconv.ParseUint(b.HostPort, 10, 16)
			if err != nil {
				continue // The host port has not been assigned yet.
			}
			p := swarm.PortConfig{
				Protocol: swarm.PortConfigProtocol(port.Proto()), TargetPort: uint32(port.Int()),
				PublishedPort: uint32(n), PublishMode: swarm.PortConfigPublishModeHost,
			}
			ps = append(ps, p)
		}
	}
	slices.SortFunc(ps, func(a, b swarm.PortConfig) int {
		return cmp.Or(cmp.Compare(a.TargetPort, b.TargetPort), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.PublishedPort, b.PublishedPort))
	})
	return slices.Compact(ps)
}

// extraHosts converts lines of a hosts file, "IP name [alias...]", to the engine's
// "name:IP".
func extraHosts(lines []string) []string {
	var hosts []string
	for _, line := range lines {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		for _, name := range f[1:] {
			hosts = append(hosts, name+":"+f[0])
		}
	}
	return hosts
}

func securityOptions(p *swarm.Privileges) []string {
	if p == nil {
		return nil
	}
	var opts []string
	if se := p.SELinuxContext; se != nil {
		if se.Disable {
			opts = append(opts, "label=disable")
		}
		for _, l := range [][2]string{{"user", se.User}, {"role", se.Role}, {"type", se.Type}, {"level", se.Level}} {
			if l[1] != "" {
				opts = append(opts, "label="+l[0]+":"+l[1])
			}
		}
	}
	if sc := p.Seccomp; sc != nil {
		switch sc.Mode {
		case swarm.SeccompModeUnconfined:
			opts = append(opts, "seccomp=unconfined")
		case swarm.SeccompModeCustom:
			opts = append(opts, "seccomp="+string(sc.Profile))
		}
	}
	if aa := p.AppArmor; aa != nil && aa.Mode == swarm.AppArmorModeDisabled {
		opts = append(opts, "apparmor=unconfined")
	}
	if p.NoNewPrivileges {
		opts = append(opts, "no-new-privileges=true")
	}
	return opts
}

// privileges applies the service settings that a Swarm service spec cannot express: privileged mode, the
// runtime, devices and GPUs. The managers have already checked that these settings are allowed.
func privileges(h *container.HostConfig, s api.Settings) {
	h.Privileged, h.Runtime = s.Privileged, s.Runtime
	for _, d := range s.Devices {
		h.Devices = append(h.Devices, container.DeviceMapping{
			PathOnHost: d.Host, PathInContainer: d.Container, CgroupPermissions: d.Permissions,
		})
	}
	if s.GPUs != 0 {
		h.DeviceRequests = append(h.DeviceRequests, container.DeviceRequest{Count: s.GPUs, Capabilities: [][]string{{"gpu"}}})
	}
}
