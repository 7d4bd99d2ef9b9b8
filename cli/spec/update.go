package spec

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// Update applies the flags of "service update" to a service's spec, in place. It does not handle secrets,
// configs and networks, because only the server knows their IDs: see EditSecrets, EditConfigs and
// EditNetworks.
func Update(f flags.Set, s *swarm.ServiceSpec) error {
	task := &s.TaskTemplate
	if task.ContainerSpec == nil {
		task.ContainerSpec = &swarm.ContainerSpec{}
	}
	s.Labels = schedule(f, editMap(f, "label", s.Labels))
	if err := ApplyLabelFlags(f, s); err != nil {
		return err
	}
	updateContainer(f, task.ContainerSpec)
	updateResources(f, task)
	task.RestartPolicy = restartPolicy(f, task.RestartPolicy)
	updatePlacement(f, task)
	if f.Changed("log-driver") {
		task.LogDriver = logDriver(f)
	}
	if f.Bool("force") {
		task.ForceUpdate++
	}
	health, err := healthcheck(f, task.ContainerSpec.Healthcheck)
	if err != nil {
		return err
	}
	task.ContainerSpec.Healthcheck = health
	if err := updateMode(f, &s.Mode); err != nil {
		return err
	}
	s.UpdateConfig = rollout(f, "update", s.UpdateConfig)
	s.RollbackConfig = rollout(f, "rollback", s.RollbackConfig)
	if err := updateEndpoint(f, s); err != nil {
		return err
	}
	return updateMounts(f, &task.ContainerSpec.Mounts)
}

func updateContainer(f flags.Set, c *swarm.ContainerSpec) {
	set(f, "image", &c.Image)
	set(f, "args", &c.Args)
	set(f, "entrypoint", &c.Command)
	set(f, "workdir", &c.Dir)
	set(f, "user", &c.User)
	set(f, "hostname", &c.Hostname)
	set(f, "stop-signal", &c.StopSignal)
	set(f, "tty", &c.TTY)
	set(f, "read-only", &c.ReadOnly)
	set(f, "oom-score-adj", &c.OomScoreAdj)
	if f.Changed("init") {
		c.Init = new(f.Bool("init"))
	}
	if f.Changed("isolation") {
		c.Isolation = container.Isolation(f.Text("isolation"))
	}
	if f.Changed("stop-grace-period") {
		c.StopGracePeriod = new(flags.Get[time.Duration](f, "stop-grace-period"))
	}
	if f.Changed("credential-spec") {
		if c.Privileges == nil {
			c.Privileges = &swarm.Privileges{}
		}
		c.Privileges.CredentialSpec = flags.Get[*swarm.CredentialSpec](f, "credential-spec")
	}
	c.Labels = editMap(f, "container-label", c.Labels)
	c.Sysctls = editMap(f, "sysctl", c.Sysctls)
	c.Env = editEnv(f, c.Env)
	c.Groups = editList(f, "group", c.Groups)
	c.Hosts = editHosts(f, c.Hosts)
	if edits(f, "dns", "dns-option", "dns-search") {
		var dns swarm.DNSConfig
		if c.DNSConfig != nil {
			dns = *c.DNSConfig
		}
		dns.Nameservers = editList(f, "dns", dns.Nameservers)
		dns.Options = editList(f, "dns-option", dns.Options)
		dns.Search = editList(f, "dns-search", dns.Search)
		c.DNSConfig = &dns
	}
	if edits(f, "ulimit") {
		c.Ulimits = editNamed(c.Ulimits, added[*container.Ulimit](f, "ulimit"), f.List("ulimit-rm"), func(l *container.Ulimit) string { return l.Name })
		slices.SortFunc(c.Ulimits, func(a, b *container.Ulimit) int { return cmp.Compare(a.Name, b.Name) })
	}
	if f.AnyChanged("cap-add", "cap-drop") {
		c.CapabilityAdd, c.CapabilityDrop = editCapabilities(f, c.CapabilityAdd, c.CapabilityDrop)
	}
}

// editCapabilities edits the lists of added and dropped Linux capabilities. Adding a dropped capability (or
// dropping an added capability) only removes the earlier entry, which restores the image's default. Using the
// flag a second time then adds (or drops) the capability. The value RESET clears the list.
func editCapabilities(f flags.Set, oldAdd, oldDrop []string) (adds, drops []string) {
	give, take := api.Capabilities(f.List("cap-add"), f.List("cap-drop"))
	merge := func(old, given, opposite, oldOpposite []string) []string {
		out := slices.Clone(old)
		if slices.Contains(given, "RESET") {
			out = nil
		}
		for _, name := range given {
			if name != "RESET" && !slices.Contains(oldOpposite, name) {
				out = append(out, name)
			}
		}
		return slices.DeleteFunc(out, func(name string) bool { return slices.Contains(opposite, name) })
	}
	return api.Capabilities(merge(oldAdd, give, take, oldDrop), merge(oldDrop, take, give, oldAdd))
}

func updateResources(f flags.Set, task *swarm.TaskSpec) {
	limits := f.AnyChanged("limit-cpu", "limit-memory", "limit-pids")
	reservations := edits(f, "generic-resource") || f.AnyChanged("reserve-cpu", "reserve-memory")
	if !limits && !reservations {
		return
	}
	if task.Resources == nil {
		task.Resources = &swarm.ResourceRequirements{}
	}
	if limits {
		if task.Resources.Limits == nil {
			task.Resources.Limits = &swarm.Limit{}
		}
		set(f, "limit-cpu", &task.Resources.Limits.NanoCPUs)
		set(f, "limit-memory", &task.Resources.Limits.MemoryBytes)
		set(f, "limit-pids", &task.Resources.Limits.Pids)
	}
	if reservations {
		if task.Resources.Reservations == nil {
			task.Resources.Reservations = &swarm.Resources{}
		}
		r := task.Resources.Reservations
		set(f, "reserve-cpu", &r.NanoCPUs)
		set(f, "reserve-memory", &r.MemoryBytes)
		r.GenericResources = editNamed(r.GenericResources, flags.Get[[]swarm.GenericResource](f, "generic-resource-add"), f.List("generic-resource-rm"), kindOf)
	}
}

func kindOf(r swarm.GenericResource) string {
	switch {
	case r.DiscreteResourceSpec != nil:
		return r.DiscreteResourceSpec.Kind
	case r.NamedResourceSpec != nil:
		return r.NamedResourceSpec.Kind
	}
	return ""
}

func updatePlacement(f flags.Set, task *swarm.TaskSpec) {
	if !edits(f, "constraint", "placement-pref") && !f.Changed("replicas-max-per-node") {
		return
	}
	if task.Placement == nil {
		task.Placement = &swarm.Placement{}
	}
	p := task.Placement
	p.Constraints = editList(f, "constraint", p.Constraints)
	set(f, "replicas-max-per-node", &p.MaxReplicas)

	gone := flags.Get[[]swarm.PlacementPreference](f, "placement-pref-rm")
	p.Preferences = slices.DeleteFunc(slices.Clone(p.Preferences), func(pref swarm.PlacementPreference) bool {
		return pref.Spread != nil && slices.ContainsFunc(gone, func(g swarm.PlacementPreference) bool { return *g.Spread == *pref.Spread })
	})
	p.Preferences = append(p.Preferences, added[swarm.PlacementPreference](f, "placement-pref")...)
}

func updateMode(f flags.Set, mode *swarm.ServiceMode) error {
	if f.Changed("replicas") {
		if err := manage.SetReplicas(mode, flags.Get[uint64](f, "replicas")); err != nil {
			return err
		}
	}
	if f.Changed("max-concurrent") {
		if mode.ReplicatedJob == nil {
			return errors.New("max-concurrent can only be used with replicated-job mode")
		}
		mode.ReplicatedJob.MaxConcurrent = new(flags.Get[uint64](f, "max-concurrent"))
	}
	return nil
}

// targetPort is a container port and its protocol. The --publish-rm flag uses it to identify the published
// ports to remove.
type targetPort struct {
	number uint32
	proto  swarm.PortConfigProtocol
}

func parseTargetPort(value string) (targetPort, error) {
	if strings.Contains(value, "=") { // This is the long port syntax. Only its target and protocol fields matter here.
		ports, err := ParsePorts(value)
		if err != nil {
			return targetPort{}, err
		}
		return targetPort{ports[0].TargetPort, ports[0].Protocol}, nil
	}
	// A full port mapping such as 8080:80 is also accepted. The container port is the part after the colon.
	number, proto, err := parseUserPort(value[strings.LastIndex(value, ":")+1:])
	if err != nil || number == 0 {
		return targetPort{}, fmt.Errorf("%s: a target port is expected, such as 80 or 53/udp", value)
	}
	return targetPort{uint32(number), swarm.PortConfigProtocol(strings.ToLower(proto))}, nil
}

func updateEndpoint(f flags.Set, s *swarm.ServiceSpec) error {
	if !f.AnyChanged("endpoint-mode", "publish-add", "publish-rm") {
		return nil
	}
	var e swarm.EndpointSpec
	if s.EndpointSpec != nil {
		e = *s.EndpointSpec
	}
	if f.Changed("endpoint-mode") {
		e.Mode = swarm.ResolutionMode(f.Text("endpoint-mode"))
	}
	s.EndpointSpec = &e
	if !f.AnyChanged("publish-add", "publish-rm") {
		return nil
	}
	gone := flags.Get[[]targetPort](f, "publish-rm")
	ports := slices.DeleteFunc(slices.Clone(e.Ports), func(p swarm.PortConfig) bool {
		return slices.Contains(gone, targetPort{p.TargetPort, p.Protocol})
	})
	// A port that is already published is not added twice. If the published port is in use for another target port, let
	// the server report the conflict, because its error message is better than the client's would be.
	added := slices.Concat(flags.Get[[][]swarm.PortConfig](f, "publish-add")...)
	ports = append(ports, sets.Without(sets.Unique(added), ports)...)
	slices.SortStableFunc(ports, func(a, b swarm.PortConfig) int {
		return cmp.Or(cmp.Compare(a.PublishedPort, b.PublishedPort), cmp.Compare(a.TargetPort, b.TargetPort), cmp.Compare(string(a.Protocol), string(b.Protocol)))
	})
	e.Ports = ports
	return nil
}

func updateMounts(f flags.Set, mounts *[]mount.Mount) error {
	if !f.AnyChanged("mount-add", "mount-rm") {
		return nil
	}
	seen := map[string]bool{}
	var out []mount.Mount
	for _, m := range flags.Get[[]mount.Mount](f, "mount-add") {
		if seen[m.Target] {
			return errors.New("duplicate mount target")
		}
		seen[m.Target] = true
		out = append(out, m)
	}
	for _, m := range *mounts {
		if !seen[m.Target] {
			out = append(out, m)
		}
	}
	gone := f.List("mount-rm")
	out = slices.DeleteFunc(out, func(m mount.Mount) bool { return slices.Contains(gone, m.Target) })
	slices.SortFunc(out, func(a, b mount.Mount) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Target, b.Target))
	})
	*mounts = out
	return nil
}

// edits reports whether the user gave any of the flags NAME (in "service create"), NAME-add or NAME-rm (in
// "service update").
func edits(f flags.Set, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return f.AnyChanged(name, name+"-add", name+"-rm") })
}

// added returns the values of the flags NAME and NAME-add.
func added[T any](f flags.Set, name string) []T {
	return append(flags.Get[[]T](f, name), flags.Get[[]T](f, name+"-add")...)
}

// editList applies the flags NAME-add and then NAME-rm to a list. It sorts the result, so that the order of
// edits does not change the spec. A new service gets the values of the flag NAME in the order that the user
// gave them.
func editList(f flags.Set, name string, old []string) []string {
	switch {
	case !edits(f, name):
		return old
	case f.Changed(name):
		return f.List(name)
	}
	out := append(slices.Clone(old), f.List(name+"-add")...)
	slices.Sort(out)
	gone := f.List(name + "-rm")
	return slices.DeleteFunc(slices.Compact(out), func(item string) bool { return slices.Contains(gone, item) })
}

// editNamed removes elements from a list by name, then appends the added elements. An added element replaces
// an existing element of the same name.
func editNamed[T any](old, added []T, gone []string, name func(T) string) []T {
	out := slices.DeleteFunc(slices.Clone(old), func(e T) bool { return slices.Contains(gone, name(e)) })
	for _, a := range added {
		out = slices.DeleteFunc(out, func(e T) bool { return name(e) == name(a) })
		out = append(out, a)
	}
	return out
}

// editMap applies the flags NAME or NAME-add, and then NAME-rm, to a copy of a map.
func editMap(f flags.Set, name string, old map[string]string) map[string]string {
	if !edits(f, name) {
		return old
	}
	out := pairs(added[string](f, name))
	for key, value := range old {
		if _, ok := out[key]; !ok {
			out[key] = value
		}
	}
	for _, item := range f.List(name + "-rm") {
		key, _, _ := strings.Cut(item, "=")
		delete(out, key)
	}
	return out
}

func editEnv(f flags.Set, old []string) []string {
	if !f.AnyChanged("env-add", "env-rm") {
		return old
	}
	gone := f.List("env-rm")
	return slices.DeleteFunc(byKey(append(slices.Clone(old), f.List("env-add")...)), func(item string) bool {
		key, _, _ := strings.Cut(item, "=")
		return slices.Contains(gone, key)
	})
}

// editHosts removes host-to-IP mappings by host name, or by host name and IP address, then adds the new mappings.
func editHosts(f flags.Set, old []string) []string {
	if !edits(f, "host") {
		return old
	}
	out := hostsFile(f.List("host"))
	gone := f.List("host-rm")
	for _, line := range old {
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		names := slices.DeleteFunc(slices.Clone(words[1:]), func(name string) bool {
			return slices.Contains(gone, name) || slices.Contains(gone, name+":"+words[0])
		})
		if len(names) > 0 {
			out = append(out, words[0]+" "+strings.Join(names, " "))
		}
	}
	for _, line := range hostsFile(f.List("host-add")) {
		if !slices.Contains(out, line) {
			out = append(out, line)
		}
	}
	return out
}
