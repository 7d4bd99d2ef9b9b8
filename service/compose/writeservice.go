package compose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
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
	//nolint:staticcheck // SA1019: clients below 1.44 name networks here
	s.TaskTemplate.Networks, s.Networks = slices.Concat(s.TaskTemplate.Networks, s.Networks), nil
	for i, n := range s.TaskTemplate.Networks {
		if known, ok := w.networks[n.Target]; ok {
			s.TaskTemplate.Networks[i].Target = known.Name
		}
	}
	slices.SortStableFunc(s.TaskTemplate.Networks, func(a, b swarm.NetworkAttachmentConfig) int { return cmp.Compare(a.Target, b.Target) })
	return s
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
	if copied(box.Privileges).NoNewPrivileges {
		f[securityOptField] = []any{"no-new-privileges"}
	}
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
