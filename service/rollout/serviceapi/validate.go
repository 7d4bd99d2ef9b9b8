package serviceapi

import (
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/masking"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

const (
	minCPU    = 1e6
	minMemory = 4 << 20
	// MaxSpec limits the size of an encoded service spec. An update writes the spec up to three times
	// (current, previous, revision) in one transaction, and store.MaxTxn limits the size of that transaction.
	MaxSpec = specs.MaxSize
	// minHealth is the shortest duration that the engine accepts in a health check.
	minHealth = time.Millisecond
)

var hostname = lazyregexp.New(`^[A-Za-z0-9](?:[-._]*[A-Za-z0-9]+)*\.?$`)

// validateSpec validates a normalized service spec without reading the store. Unsupported fields cause errors
// and are never silently ignored.
func validateSpec(s *swarm.ServiceSpec) error {
	for _, check := range []func(*swarm.ServiceSpec) error{
		validateUnmasked,
		validateHooks,
		validateName, validateAutoscale, validateSettings, routeapi.Validate, validateMode, validateExclusive, validateBefore, validateFollow, validateSize,
		func(s *swarm.ServiceSpec) error { return validateTask(&s.TaskTemplate) },
		validateHostname,
		validateSidecar,
		validateAffinity,
		func(s *swarm.ServiceSpec) error { return validateUpdate("update", s.UpdateConfig) },
		func(s *swarm.ServiceSpec) error { return validateUpdate("rollback", s.RollbackConfig) },
		func(s *swarm.ServiceSpec) error { return validateEndpoint(s.EndpointSpec) },
		validateHostIPs,
	} {
		if err := check(s); err != nil {
			return err
		}
	}
	return nil
}

// validateUnmasked refuses a spec that a read-only role has read, because its masks would replace the real values.
func validateUnmasked(s *swarm.ServiceSpec) error {
	if masking.IsInSpec(s) {
		return control.Invalid("the spec of service %s was not stored: %s", s.Name, masking.Refusal)
	}
	return nil
}

func validateName(s *swarm.ServiceSpec) error {
	switch {
	case !control.ServiceName.MatchString(s.Name):
		return control.BadName(s.Name)
	case len(s.Name) > control.MaxNameLen:
		return control.LongName(s.Name)
	}
	return nil
}

func validateSettings(s *swarm.ServiceSpec) error {
	settings, err := api.ReadSettings(s.Labels)
	if err != nil {
		return control.Invalid("%v", err)
	}
	scheduled, err := orchestrator.CheckSchedule(s)
	if err != nil {
		return control.Invalid("%v", err)
	}
	if scheduled && s.Labels[api.AutoscaleLabel] != "" {
		return control.Invalid(
			"label %s=%s: a service with a schedule cannot be autoscaled: remove this label or the schedule",
			api.AutoscaleLabel,
			s.Labels[api.AutoscaleLabel],
		)
	}
	if r := s.TaskTemplate.Resources; settings.Swap != nil && (r == nil || r.Limits == nil || r.Limits.MemoryBytes == 0) {
		return control.Invalid("memory swap provided, but no memory-limit was set: set one (--limit-memory), or leave out the limit for swap")
	}
	if settings.ProxyProtocol && !publishesTCP(s.EndpointSpec) {
		return control.Invalid("label %s: the service publishes no TCP port through the routing mesh, and the PROXY protocol "+
			"works only on such ports", api.ProxyProtocolLabel)
	}
	return nil
}

func publishesTCP(e *swarm.EndpointSpec) bool {
	return e != nil && slices.ContainsFunc(e.Ports, func(p swarm.PortConfig) bool {
		return p.PublishMode != swarm.PortConfigPublishModeHost && (p.Protocol == "" || p.Protocol == swarm.PortConfigProtocolTCP)
	})
}

func validateMode(s *swarm.ServiceSpec) error {
	switch modes := modeNames(s.Mode); {
	case len(modes) > 1:
		return control.Invalid("must specify only one service mode, not %s", strings.Join(modes, " and "))
	case api.Job(s.Mode) && s.UpdateConfig != nil:
		return control.Invalid("Jobs may not have an update config: leave the --update-* flags (update_config) out of a %s", modes[0])
	case api.Job(s.Mode) && s.RollbackConfig != nil:
		return control.Invalid("Jobs may not have a rollback config: leave the --rollback-* flags (rollback_config) out of a %s", modes[0])
	case api.Global(s.Mode) && s.TaskTemplate.Placement != nil && s.TaskTemplate.Placement.MaxReplicas > 0:
		return control.Invalid(
			"replicas-max-per-node can only be used with replicated or replicated-job mode, and this service is %s: leave the %d out",
			modes[0],
			s.TaskTemplate.Placement.MaxReplicas,
		)
	}
	if err := validateCounts(s); err != nil {
		return err
	}
	if total, concurrent := api.JobSize(s.Mode); total > 0 && concurrent == 0 {
		return control.Invalid("max-concurrent must be at least 1, or the job would never run")
	}
	return nil
}

// validateCounts checks that the task counts in a service spec, such as replicas, do not exceed the maximum
// number of tasks.
func validateCounts(s *swarm.ServiceSpec) error {
	var replicas, total, concurrent *uint64
	if r := s.Mode.Replicated; r != nil {
		replicas = r.Replicas
	}
	if j := s.Mode.ReplicatedJob; j != nil {
		total, concurrent = j.TotalCompletions, j.MaxConcurrent
	}
	for _, count := range []struct {
		name  string
		value *uint64
	}{{"replicas", replicas}, {"total-completions", total}, {"max-concurrent", concurrent}} {
		if count.value != nil && *count.value > api.MaxTasks {
			return control.Invalid("%s %d is too many: a service has at most %d tasks", count.name, *count.value, api.MaxTasks)
		}
	}
	if p := s.TaskTemplate.Placement; p != nil && p.MaxReplicas > api.MaxTasks {
		return control.Invalid("replicas-max-per-node %d is too many: a service has at most %d tasks; 0 is no limit", p.MaxReplicas, api.MaxTasks)
	}
	return nil
}

func modeNames(m swarm.ServiceMode) []string {
	var names []string
	for _, mode := range []struct {
		set  bool
		name string
	}{
		{m.Replicated != nil, "replicated"},
		{m.Global != nil, "global"},
		{m.ReplicatedJob != nil, "replicated-job"},
		{m.GlobalJob != nil, "global-job"},
	} {
		if mode.set {
			names = append(names, mode.name)
		}
	}
	return names
}

func validateSize(s *swarm.ServiceSpec) error {
	const remedy = `or use the host's network ("network_mode: host" or --network host)`
	ports := len(api.PortsOf(s))
	if ports > api.MaxPorts {
		return control.Invalid("ports: %d published ports are too many, as the limit is %d: publish a smaller range, %s", ports, api.MaxPorts, remedy)
	}
	size := specs.Size(s)
	switch {
	case size <= MaxSpec:
		return nil
	case specs.Size(&swarm.ServiceSpec{EndpointSpec: s.EndpointSpec}) > size/2:
		return control.Invalid("ports: %d published ports that do not form ranges are too many: publish them as ranges, %s", ports, remedy)
	}
	return control.Invalid("service spec is too large: %d bytes, at most %d", size, MaxSpec)
}

func validateTask(t *swarm.TaskSpec) error {
	switch {
	case t.Runtime == swarm.RuntimePlugin:
		return control.Unsupported("runtime plugin is")
	case t.Runtime != swarm.RuntimeContainer:
		return control.Invalid("unsupported runtime")
	case t.ContainerSpec == nil || t.PluginSpec != nil || t.NetworkAttachmentSpec != nil:
		return control.Invalid("mismatched Runtime and *Spec fields")
	}
	if err := validateResources(t.Resources); err != nil {
		return err
	}
	if err := validateRestart(t.RestartPolicy); err != nil {
		return err
	}
	if err := validatePlacement(t.Placement); err != nil {
		return err
	}
	return validateContainer(t.ContainerSpec)
}

func validateResources(r *swarm.ResourceRequirements) error {
	if r == nil {
		return nil
	}
	if l := r.Limits; l != nil {
		if err := validateAmounts("limit", l.NanoCPUs, l.MemoryBytes); err != nil {
			return err
		}
		if l.Pids < 0 {
			return control.Invalid("invalid pids limit %d: Must not be negative (--limit-pids; 0 is no limit)", l.Pids)
		}
	}
	if res := r.Reservations; res != nil {
		for _, g := range res.GenericResources {
			if d := g.DiscreteResourceSpec; g.NamedResourceSpec != nil || d == nil || d.Kind == "" || d.Value <= 0 {
				return control.Invalid("generic resources: %s: a service must reserve a number of a resource, as in gpu=2", genericName(g))
			}
		}
		return validateAmounts("reserve", res.NanoCPUs, res.MemoryBytes)
	}
	return nil
}

func genericName(g swarm.GenericResource) string {
	if n := g.NamedResourceSpec; n != nil {
		return fmt.Sprintf("%s=%s", n.Kind, n.Value)
	}
	if d := g.DiscreteResourceSpec; d != nil {
		return fmt.Sprintf("%s=%d", d.Kind, d.Value)
	}
	return "one without a kind"
}

// validateAmounts checks the values of --limit-cpu and similar flags.
func validateAmounts(what string, cpu, memory int64) error {
	if cpu != 0 && cpu < minCPU {
		return control.Invalid("invalid cpu value %g: Must be at least %g (--%s-cpu; 0 is none)", float64(cpu)/1e9, minCPU/1e9, what)
	}
	if memory != 0 && memory < minMemory {
		return control.Invalid("invalid memory value %d: Must be at least 4MiB (--%s-memory; 0 is none)", memory, what)
	}
	return nil
}

func validateRestart(p *swarm.RestartPolicy) error {
	if p == nil {
		return nil
	}
	conditions := []swarm.RestartPolicyCondition{swarm.RestartPolicyConditionAny, swarm.RestartPolicyConditionOnFailure, swarm.RestartPolicyConditionNone}
	switch {
	case !control.OneOf(p.Condition, conditions...):
		return control.Invalid("invalid RestartCondition: %q: --restart-condition must be %s", p.Condition, api.OrList(conditions...))
	case p.Delay != nil && *p.Delay < 0:
		return control.Invalid("TaskSpec: restart-delay cannot be negative: %s", *p.Delay)
	case p.Window != nil && *p.Window < 0:
		return control.Invalid("TaskSpec: restart-window cannot be negative: %s", *p.Window)
	}
	return nil
}

func validateUpdate(what string, u *swarm.UpdateConfig) error {
	if u == nil {
		return nil
	}
	actions := []string{swarm.UpdateFailureActionPause, swarm.UpdateFailureActionContinue}
	if what == "update" {
		actions = append(actions, swarm.UpdateFailureActionRollback)
	}
	orders := []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst}
	switch {
	case !control.OneOf(u.FailureAction, actions...):
		return control.Invalid("unrecognized %s failure action %s: --%s-failure-action must be %s", what, u.FailureAction, what, api.OrList(actions...))
	case !control.OneOf(u.Order, orders...):
		return control.Invalid("unrecognized %s order %s: --%s-order must be %s", what, u.Order, what, api.OrList(orders...))
	case u.Delay < 0:
		return control.Invalid("TaskSpec: %s-delay cannot be negative: %s", what, u.Delay)
	case u.Monitor < 0:
		return control.Invalid("TaskSpec: %s-monitor cannot be negative: %s", what, u.Monitor)
	case !(u.MaxFailureRatio >= 0 && u.MaxFailureRatio <= 1): // rejects NaN, too
		return control.Invalid("TaskSpec: %s-maxfailureratio cannot be less than 0 or bigger than 1: %g (--%s-max-failure-ratio)", what, u.MaxFailureRatio, what)
	}
	return nil
}

// validateHostname checks the length of a container hostname after its template placeholders are expanded.
// The expansion needs the service's name.
func validateHostname(s *swarm.ServiceSpec) error {
	if err := api.CheckHostname(s); err != nil {
		return control.Invalid("ContainerSpec: %v", err)
	}
	return nil
}

func validateContainer(c *swarm.ContainerSpec) error {
	if c.Image == "" {
		return control.Invalid("ContainerSpec: image reference must be provided")
	}
	if _, err := specs.ParseImage(c.Image); err != nil {
		return control.Invalid("ContainerSpec: %q is not a valid repository/tag: %v", c.Image, err)
	}
	// A hostname with a template can only be checked on the node.
	if c.Hostname != "" && !strings.Contains(c.Hostname, "{{") && (len(c.Hostname) > control.MaxNameLen || !hostname().MatchString(c.Hostname)) {
		return control.Invalid(
			"ContainerSpec: %q is not valid hostname: --hostname takes up to %d letters and digits, with -, _ or . between them",
			c.Hostname,
			control.MaxNameLen,
		)
	}
	if c.StopGracePeriod != nil && *c.StopGracePeriod < 0 {
		return control.Invalid("ContainerSpec: stop-grace-period cannot be negative: %s", *c.StopGracePeriod)
	}
	if c.StopSignal != "" && !api.KnownSignal(c.StopSignal) {
		return control.Invalid("ContainerSpec: invalid stop-signal %q: must be a signal's name or number, such as SIGTERM or 15", c.StopSignal)
	}
	for i, e := range c.Env {
		if name, _, _ := strings.Cut(e, "="); name == "" { // the error omits the variable's value, which may be a secret
			return control.Invalid("ContainerSpec: invalid environment variable: number %d has no name", i+1)
		}
	}
	if err := api.CheckPlaceholders(c); err != nil {
		return control.Invalid("ContainerSpec: %v", err)
	}
	for _, u := range c.Ulimits {
		if u == nil || u.Name == "" {
			return control.Invalid("ContainerSpec: ulimit without a name")
		}
	}
	switch {
	case c.Privileges != nil && c.Privileges.CredentialSpec != nil:
		return control.Unsupported("credential specs are")
	case !c.Isolation.IsDefault():
		return control.Unsupported("isolation %q is", c.Isolation)
	case c.OomScoreAdj < -1000 || c.OomScoreAdj > 1000:
		return control.Invalid("ContainerSpec: invalid value %d for oom score adj: must be between -1000 and 1000", c.OomScoreAdj)
	}
	if err := validateHealth(c); err != nil {
		return err
	}
	if err := validateFileRefs(c); err != nil {
		return err
	}
	return validateMounts(c.Mounts)
}

func validateHealth(c *swarm.ContainerSpec) error {
	h := c.Healthcheck
	if h == nil {
		return nil
	}
	for _, d := range []struct {
		name, flag string
		value      time.Duration
	}{
		{"Interval", "interval", h.Interval},
		{"Timeout", "timeout", h.Timeout},
		{"StartPeriod", "start-period", h.StartPeriod},
		{"StartInterval", "start-interval", h.StartInterval},
	} {
		if d.value != 0 && d.value < minHealth {
			return control.Invalid("ContainerSpec: %s in HealthConfig cannot be less than %s: %s (--health-%s; 0 is the image's)", d.name, minHealth, d.value, d.flag)
		}
	}
	if h.Retries < 0 {
		return control.Invalid("ContainerSpec: Retries in HealthConfig cannot be negative: %d (--health-retries)", h.Retries)
	}
	return nil
}

func validateMounts(mounts []mount.Mount) error {
	seen := map[string]bool{}
	for _, m := range mounts {
		switch m.Type {
		case mount.TypeBind, mount.TypeVolume, mount.TypeTmpfs, mount.TypeImage:
		case mount.TypeCluster:
			return control.Unsupported("cluster volumes are")
		case mount.TypeNamedPipe:
			return control.Unsupported("mount type %s is", m.Type)
		default:
			return control.Invalid("invalid MountType: %q of the mount on %s: type must be bind, volume, tmpfs or image", m.Type, m.Target)
		}
		switch {
		case !path.IsAbs(m.Target):
			return control.Invalid("invalid mount target, must be an absolute path: %s", m.Target)
		case m.Type == mount.TypeBind && m.Source == "":
			return control.Invalid("invalid bind mount source, source must not be empty: the mount on %s needs source=/PATH", m.Target)
		case m.Type == mount.TypeBind && isWindowsPath(m.Source):
			return control.Invalid("invalid bind mount source, must be an absolute path: %s is on the Windows client, not on the nodes: "+
				`to send its files, use a relative path in a Compose file, and run "shoal up"`, m.Source)
		case m.Type == mount.TypeBind && !path.IsAbs(m.Source):
			return control.Invalid("invalid bind mount source, must be an absolute path: %s", m.Source)
		case m.Type == mount.TypeImage && m.Source == "":
			return control.Invalid("invalid image mount source, source must not be empty: the mount on %s needs source=IMAGE", m.Target)
		case m.Type == mount.TypeVolume && path.IsAbs(m.Source):
			return control.Invalid("invalid volume mount source, must not be an absolute path: %s: name a volume, or mount the path with type=bind", m.Source)
		case m.Type == mount.TypeTmpfs && m.Source != "":
			return control.Invalid("invalid tmpfs source, source must be empty: %s of the mount on %s", m.Source, m.Target)
		case seen[path.Clean(m.Target)]:
			return control.Invalid("ContainerSpec: duplicate mount point: %s", m.Target)
		}
		if o := m.BindOptions; o != nil && o.Propagation != "" && !control.OneOf(o.Propagation, mount.Propagations...) {
			return control.Invalid("invalid bind-propagation %q of the mount on %s: must be %s", o.Propagation, m.Target, api.OrList(mount.Propagations...))
		}
		seen[path.Clean(m.Target)] = true
	}
	return nil
}

// validateChange rejects changes that an update must not make.
func validateChange(old, spec *swarm.ServiceSpec) error {
	if o, n := modeNames(old.Mode), modeNames(spec.Mode); len(n) == 1 && o[0] != n[0] {
		return errdefs.ErrNotImplemented.WithMessage(fmt.Sprintf("service mode change is not allowed: service %s is %s, not %s; "+
			"remove the service and create it again", old.Name, o[0], n[0]))
	}
	if old.Name != spec.Name {
		return errdefs.ErrNotImplemented.WithMessage(fmt.Sprintf("renaming services is not supported: service %s cannot become %s", old.Name, spec.Name))
	}
	return nil
}

// allowSettings checks a service's settings against the cluster's policy. Settings that the service already
// has are always allowed, so that a stricter policy does not prevent the service from being scaled down.
func allowSettings(v *store.View, spec, old *swarm.ServiceSpec) error {
	if _, err := api.ReadSettings(spec.Labels); err != nil {
		return control.Invalid("%v", err)
	}
	if spec.Labels[api.DroppedMountsLabel] != "" && (old == nil || old.Labels[api.DroppedMountsLabel] == "") {
		if err := v.RequireVersion(api.Version07, "the label "+api.DroppedMountsLabel); err != nil {
			return err
		}
	}
	if spec.Labels[api.LoginLabel] != "" && (old == nil || old.Labels[api.LoginLabel] == "") {
		if err := v.RequireVersion(api.Version07, "the label "+api.LoginLabel); err != nil {
			return err
		}
	}
	if specs.NeedsRanges(spec) && (old == nil || !specs.NeedsRanges(old)) {
		if err := v.RequireVersion(api.Version07, "a large range of ports, or a range in the label "+api.HostIPLabel+","); err != nil {
			return err
		}
	}
	// The host IPs are validated again here, because the spec that a rollback restores skips the validation
	// of client requests.
	if err := validateHostIPs(spec); err != nil {
		return err
	}
	if err := validateIPv6HostIPs(v, spec); err != nil {
		return err
	}
	if err := validateHooks(spec); err != nil {
		return err
	}
	if err := refuseExclusiveCanary(v, spec); err != nil {
		return err
	}
	guarded := func(s api.Setting) bool { return s.Guarded }
	wanted := api.SelectSettings(spec.Labels, guarded)
	if old != nil && reflect.DeepEqual(wanted, api.SelectSettings(old.Labels, guarded)) {
		return nil
	}
	for _, p := range wanted.Privileges() {
		if err := control.MayBePrivileged(v, p.Field); err != nil {
			return err
		}
	}
	return nil
}

// isWindowsPath reports whether a path starts with a drive letter or a network share.
func isWindowsPath(p string) bool {
	if len(p) < 3 || path.IsAbs(p) {
		return false
	}
	return p[:2] == `\\` || p[1:3] == `:\` || p[1:3] == ":/"
}
