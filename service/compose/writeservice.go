package compose

import (
	"cmp"
	"fmt"
	"maps"
	"math/big"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"shoal/cluster/api"
)

// writer generates the parts of a stack file from service specs. Each of its methods is the reverse of the
// converter method for the same field.
type writer struct {
	stack    string
	networks map[string]network.Summary // The networks of the cluster, keyed by ID.
	top      map[string]map[string]any  // The top-level objects that services refer to, keyed by Compose file section.
}

// own returns the name that an object created by the stack has in the stack file, which is its name without
// the stack prefix.
func (w writer) own(name string) string { return strings.TrimPrefix(name, w.stack+"_") }

// declare adds an object to a top-level section of the stack file, and returns the object's name in the file.
func (w writer) declare(section, name string, external bool, fields map[string]any) string {
	key := w.own(name)
	if fields == nil {
		fields = map[string]any{}
	}
	if external {
		fields["external"] = true
	}
	if external && key != name || !external && scope(w.stack, key) != name {
		fields["name"] = name
	}
	if w.top[section] == nil {
		w.top[section] = map[string]any{}
	}
	if _, ok := w.top[section][key]; !ok {
		w.top[section][key] = fields
	}
	return key
}

// named returns a service spec that refers to other objects by name instead of by ID, as a stack file does.
func (w writer) named(s swarm.ServiceSpec) swarm.ServiceSpec {
	if s.TaskTemplate.ContainerSpec == nil {
		s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	}
	box := *s.TaskTemplate.ContainerSpec
	box.Secrets, box.Configs = nil, nil
	for _, r := range s.TaskTemplate.ContainerSpec.Secrets {
		box.Secrets = append(box.Secrets, &swarm.SecretReference{SecretName: r.SecretName, File: r.File})
	}
	for _, r := range s.TaskTemplate.ContainerSpec.Configs {
		box.Configs = append(box.Configs, &swarm.ConfigReference{ConfigName: r.ConfigName, File: r.File, Runtime: r.Runtime})
	}
	s.TaskTemplate.ContainerSpec = &box
	//lint:ignore SA1019 clients below 1.44 name networks here
	s.TaskTemplate.Networks, s.Networks = slices.Concat(s.TaskTemplate.Networks, s.Networks), nil
	for i, n := range s.TaskTemplate.Networks {
		if known, ok := w.networks[n.Target]; ok {
			s.TaskTemplate.Networks[i].Target = known.Name
		}
	}
	slices.SortStableFunc(s.TaskTemplate.Networks, func(a, b swarm.NetworkAttachmentConfig) int { return cmp.Compare(a.Target, b.Target) })
	return s
}

// fields is a YAML mapping in the generated stack file. Empty values are omitted.
type fields map[string]any

func (f fields) set(name string, value any) {
	v := reflect.ValueOf(value)
	if !v.IsValid() || v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0 {
		return
	}
	if m, ok := value.(fields); ok {
		value = map[string]any(m)
	}
	f[name] = value
}

func (w writer) service(key string, s swarm.ServiceSpec) map[string]any {
	box, task := s.TaskTemplate.ContainerSpec, s.TaskTemplate
	f := fields{}
	image := withoutDigest(box.Image)
	if named := s.Labels[LabelImage]; withoutDigest(named) == image {
		image = named
	}
	f.set("image", image)
	f.set("entrypoint", list(box.Command))
	f.set("command", list(box.Args))
	f.set("hostname", box.Hostname)
	f.set("labels", labels(box.Labels))
	f.set("environment", variables(box.Env))
	f.set("working_dir", box.Dir)
	f.set("user", box.User)
	f.set("group_add", list(box.Groups))
	f.set("stop_signal", box.StopSignal)
	if box.StopGracePeriod != nil && *box.StopGracePeriod != api.DefaultStopGrace {
		f["stop_grace_period"] = duration(*box.StopGracePeriod)
	}
	f.set("tty", box.TTY)
	f.set("stdin_open", box.OpenStdin)
	f.set("read_only", box.ReadOnly)
	if box.Init != nil {
		f["init"] = *box.Init
	}
	if box.Isolation != container.IsolationDefault {
		f.set("isolation", string(box.Isolation))
	}
	f.set("sysctls", mapping(box.Sysctls))
	for _, line := range box.Hosts {
		address, host, _ := strings.Cut(line, " ")
		f["extra_hosts"] = append(entries(f["extra_hosts"]), host+"="+address)
	}
	if dns := box.DNSConfig; dns != nil {
		f.set("dns", list(dns.Nameservers))
		f.set("dns_search", list(dns.Search))
		f.set("dns_opt", list(dns.Options))
	}
	f.set("cap_add", list(box.CapabilityAdd))
	f.set("cap_drop", list(box.CapabilityDrop))
	limits := fields{}
	for _, l := range box.Ulimits {
		limits[l.Name] = map[string]any{"soft": l.Soft, "hard": l.Hard}
		if l.Soft == l.Hard && l.Soft != 0 {
			limits[l.Name] = l.Soft
		}
	}
	f.set("ulimits", limits)
	f.set("oom_score_adj", box.OomScoreAdj)
	if p := box.Privileges; p != nil && p.CredentialSpec != nil {
		credentials := fields{}
		credentials.set("file", p.CredentialSpec.File)
		credentials.set("registry", p.CredentialSpec.Registry)
		f.set("credential_spec", credentials)
	}
	if d := task.LogDriver; d != nil {
		logging := fields{}
		logging.set("driver", d.Name)
		logging.set("options", mapping(d.Options))
		f.set("logging", logging)
	}
	f.set("healthcheck", health(box.Healthcheck))
	f.set("volumes", w.mounts(box.Mounts))
	for _, r := range box.Secrets {
		if r.File != nil {
			key := w.declare("secrets", r.SecretName, true, nil)
			f["secrets"] = append(entries(f["secrets"]), referTo(key, fileRef{target: r.File.Name, uid: r.File.UID, gid: r.File.GID, mode: r.File.Mode}))
		}
	}
	for _, r := range box.Configs {
		if r.File != nil {
			key := w.declare("configs", r.ConfigName, true, nil)
			f["configs"] = append(entries(f["configs"]), referTo(key, fileRef{target: r.File.Name, uid: r.File.UID, gid: r.File.GID, mode: r.File.Mode}))
		}
	}
	f.set("networks", w.attachments(key, task.Networks))
	f.set("ports", ports(s.EndpointSpec))
	f.set("deploy", deployment(s))
	return f
}

// referTo returns a service's reference to a secret or config. The reference is just the name if the target,
// owner and mode have their default values.
func referTo(key string, r fileRef) any {
	f := fields{"source": key}
	if r.target != key {
		f.set("target", r.target)
	}
	if r.uid != "0" {
		f.set("uid", r.uid)
	}
	if r.gid != "0" {
		f.set("gid", r.gid)
	}
	if r.mode != 0o444 {
		f["mode"] = octal(uint64(r.mode))
	}
	if len(f) == 1 {
		return key
	}
	return map[string]any(f)
}

func entries(v any) []any {
	list, _ := v.([]any)
	return list
}

func list[T any](from []T) (out []any) {
	for _, v := range from {
		out = append(out, v)
	}
	return out
}

func mapping(from map[string]string) map[string]any {
	out := map[string]any{}
	for key, value := range from {
		out[key] = value
	}
	return out
}

// labels returns the given labels without the labels that a deployment sets automatically.
func labels(from map[string]string) map[string]any {
	own := mapping(from)
	delete(own, LabelNamespace)
	delete(own, LabelImage)
	return own
}

// variables converts a list of NAME=VALUE environment variables to a mapping.
func variables(env []string) map[string]any {
	out := map[string]any{}
	for _, entry := range env {
		if name, value, ok := strings.Cut(entry, "="); ok {
			out[name] = value
		} else {
			out[name] = nil
		}
	}
	return out
}

// duration formats a duration without trailing zero units, such as 1h30m.
func duration(d time.Duration) string {
	text := d.String()
	if short, ok := strings.CutSuffix(text, "m0s"); ok {
		text = short + "m"
	}
	if short, ok := strings.CutSuffix(text, "h0m"); ok {
		text = short + "h"
	}
	return text
}

// amount formats a number of bytes in the largest unit that divides the number evenly.
func amount(n int64) string {
	if n == 0 {
		return ""
	}
	for _, unit := range []struct {
		name string
		size int64
	}{{"G", units.GiB}, {"M", units.MiB}, {"K", units.KiB}} {
		if n%unit.size == 0 {
			return fmt.Sprint(n/unit.size) + unit.name
		}
	}
	return fmt.Sprint(n)
}

func cores(nano int64) string {
	if nano == 0 {
		return ""
	}
	text := big.NewRat(nano, 1e9).FloatString(9)
	return strings.TrimRight(strings.TrimRight(text, "0"), ".")
}

func health(h *container.HealthConfig) map[string]any {
	if h == nil {
		return nil
	}
	if slices.Equal(h.Test, []string{"NONE"}) {
		return map[string]any{"disable": true}
	}
	f := fields{}
	if len(h.Test) == 2 && h.Test[0] == "CMD-SHELL" {
		f["test"] = h.Test[1]
	} else {
		f.set("test", list(h.Test))
	}
	for name, d := range map[string]time.Duration{"interval": h.Interval, "timeout": h.Timeout, "start_period": h.StartPeriod, "start_interval": h.StartInterval} {
		if d != 0 {
			f[name] = duration(d)
		}
	}
	f.set("retries", h.Retries)
	return f
}

func (w writer) mounts(mounts []mount.Mount) (out []any) {
	for _, m := range mounts {
		f := fields{"type": string(m.Type), "target": m.Target}
		f.set("read_only", m.ReadOnly)
		f.set("consistency", string(m.Consistency))
		source := m.Source
		plain := m.Consistency == ""
		switch m.Type {
		case mount.TypeVolume:
			if m.Source != "" {
				source = w.volume(m)
			}
			if o := m.VolumeOptions; o != nil {
				options := fields{}
				options.set("nocopy", o.NoCopy)
				options.set("subpath", o.Subpath)
				f.set("volume", options)
				plain = plain && len(options) == 0
			}
		case mount.TypeBind:
			if o := m.BindOptions; o != nil {
				plain = false
				options := fields{}
				options.set("propagation", string(o.Propagation))
				switch {
				case o.NonRecursive:
					options["recursive"] = "disabled"
				case o.ReadOnlyNonRecursive:
					options["recursive"] = "writable"
				case o.ReadOnlyForceRecursive:
					options["recursive"] = "readonly"
				}
				f["bind"] = map[string]any(options)
			}
		case mount.TypeTmpfs:
			plain = false
			if o := m.TmpfsOptions; o != nil {
				options := fields{}
				options.set("size", o.SizeBytes)
				if o.Mode != 0 {
					options["mode"] = octal(uint64(o.Mode))
				}
				f.set("tmpfs", options)
			}
		default:
			continue
		}
		f.set("source", source)
		if short := source + ":" + m.Target; plain && len(source) > 1 && strings.Count(short, ":") == 1 && path.IsAbs(m.Target) {
			if m.ReadOnly {
				short += ":ro"
			}
			out = append(out, short)
			continue
		}
		out = append(out, map[string]any(f))
	}
	return out
}

// volume declares the volume of a mount in the stack file, and returns the volume's name in the file.
func (w writer) volume(m mount.Mount) string {
	o := m.VolumeOptions
	if o == nil || o.Labels[LabelNamespace] == "" && o.DriverConfig == nil {
		return w.declare("volumes", m.Source, true, nil)
	}
	f := fields{}
	f.set("labels", labels(o.Labels))
	if d := o.DriverConfig; d != nil {
		f.set("driver", d.Name)
		f.set("driver_opts", mapping(d.Options))
	}
	return w.declare("volumes", m.Source, false, f)
}

func (w writer) attachments(key string, attached []swarm.NetworkAttachmentConfig) any {
	all, plain := map[string]any{}, true
	for _, n := range attached {
		name := n.Target
		if own, ok := api.Predefined(name); ok {
			name = own.Spec.Name
		}
		as := w.network(name)
		f := fields{}
		aliases := slices.Clone(n.Aliases)
		if i := slices.Index(aliases, key); i >= 0 {
			aliases = slices.Delete(aliases, i, i+1)
		} else if container.NetworkMode(name).IsUserDefined() {
			f["use_service_name_alias"] = false
		}
		f.set("aliases", list(aliases))
		f.set("driver_opts", mapping(n.DriverOpts))
		all[as] = nil
		if len(f) > 0 {
			all[as], plain = map[string]any(f), false
		}
	}
	names := slices.Sorted(maps.Keys(all))
	switch {
	case plain && slices.Equal(names, []string{"default"}):
		return nil
	case plain:
		return list(names)
	}
	return all
}

// network declares a network in the stack file, and returns the network's name in the file.
func (w writer) network(name string) string {
	for _, n := range w.networks {
		if n.Name != name || n.Labels[LabelNamespace] != w.stack {
			continue
		}
		f := fields{}
		if n.Driver != "overlay" {
			f.set("driver", n.Driver)
		}
		f.set("internal", n.Internal)
		f.set("attachable", n.Attachable)
		f.set("labels", labels(n.Labels))
		options := maps.Clone(n.Options)
		maps.DeleteFunc(options, func(name, _ string) bool { return !slices.Contains(overlayOptions, name) })
		f.set("driver_opts", mapping(options))
		if w.own(name) == "default" && len(f) == 0 {
			return "default" // Every stack has a default network, so it needs no declaration.
		}
		return w.declare("networks", name, false, f)
	}
	return w.declare("networks", name, true, nil)
}

func ports(e *swarm.EndpointSpec) (out []any) {
	if e == nil {
		return nil
	}
	for _, p := range e.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost {
			f := fields{"target": p.TargetPort, "mode": "host"}
			f.set("published", p.PublishedPort)
			f.set("protocol", string(p.Protocol))
			out = append(out, map[string]any(f))
			continue
		}
		text := fmt.Sprint(p.TargetPort)
		if p.PublishedPort != 0 {
			text = fmt.Sprintf("%d:%d", p.PublishedPort, p.TargetPort)
		}
		if p.Protocol != "" && p.Protocol != swarm.PortConfigProtocolTCP {
			text += "/" + string(p.Protocol)
		}
		out = append(out, text)
	}
	return out
}

func deployment(s swarm.ServiceSpec) map[string]any {
	f := fields{}
	switch m := s.Mode; {
	case m.Global != nil:
		f["mode"] = "global"
	case m.GlobalJob != nil:
		f["mode"] = "global-job"
	case m.ReplicatedJob != nil:
		f["mode"] = "replicated-job"
		if n := m.ReplicatedJob.TotalCompletions; n != nil {
			f["replicas"] = *n
		}
	case m.Replicated != nil && m.Replicated.Replicas != nil:
		f["replicas"] = *m.Replicated.Replicas
	}
	f.set("labels", labels(s.Labels))
	if e := s.EndpointSpec; e != nil && e.Mode != swarm.ResolutionModeVIP {
		f.set("endpoint_mode", string(e.Mode))
	}
	if p := s.TaskTemplate.Placement; p != nil {
		placement := fields{}
		placement.set("constraints", list(p.Constraints))
		placement.set("max_replicas_per_node", p.MaxReplicas)
		var spread []any
		for _, preference := range p.Preferences {
			if preference.Spread != nil {
				spread = append(spread, map[string]any{"spread": preference.Spread.SpreadDescriptor})
			}
		}
		placement.set("preferences", spread)
		f.set("placement", placement)
	}
	f.set("resources", resources(s.TaskTemplate.Resources))
	f.set("restart_policy", restartPolicy(s.TaskTemplate.RestartPolicy))
	f.set("update_config", rolloutOf(s.UpdateConfig))
	f.set("rollback_config", rolloutOf(s.RollbackConfig))
	return f
}

func resources(r *swarm.ResourceRequirements) fields {
	f := fields{}
	if r != nil && r.Limits != nil {
		limits := fields{}
		limits.set("cpus", cores(r.Limits.NanoCPUs))
		limits.set("memory", amount(r.Limits.MemoryBytes))
		limits.set("pids", r.Limits.Pids)
		f.set("limits", limits)
	}
	if r != nil && r.Reservations != nil {
		reserved := fields{}
		reserved.set("cpus", cores(r.Reservations.NanoCPUs))
		reserved.set("memory", amount(r.Reservations.MemoryBytes))
		var generic []any
		for _, g := range r.Reservations.GenericResources {
			if d := g.DiscreteResourceSpec; d != nil {
				generic = append(generic, map[string]any{"discrete_resource_spec": map[string]any{"kind": d.Kind, "value": d.Value}})
			}
		}
		reserved.set("generic_resources", generic)
		f.set("reservations", reserved)
	}
	return f
}

func restartPolicy(p *swarm.RestartPolicy) fields {
	f := fields{}
	if p == nil {
		return f
	}
	if p.Condition != swarm.RestartPolicyConditionAny {
		f.set("condition", string(p.Condition))
	}
	usual := *p
	usual.Delay = nil
	if p.Delay != nil && *p.Delay != api.RestartDelay(&usual) {
		f["delay"] = duration(*p.Delay)
	}
	if p.MaxAttempts != nil {
		f.set("max_attempts", *p.MaxAttempts)
	}
	if p.Window != nil && *p.Window != 0 {
		f["window"] = duration(*p.Window)
	}
	return f
}

func rolloutOf(u *swarm.UpdateConfig) fields {
	f := fields{}
	if u == nil {
		return f
	}
	usual := effectiveRollout(nil)
	if u.Parallelism != usual.Parallelism {
		f["parallelism"] = u.Parallelism
	}
	if u.Delay != 0 {
		f["delay"] = duration(u.Delay)
	}
	if u.FailureAction != usual.FailureAction {
		f.set("failure_action", u.FailureAction)
	}
	if u.Monitor != 0 && u.Monitor != usual.Monitor {
		f["monitor"] = duration(u.Monitor)
	}
	f.set("max_failure_ratio", u.MaxFailureRatio)
	if u.Order != usual.Order {
		f.set("order", u.Order)
	}
	return f
}
