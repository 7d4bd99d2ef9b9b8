package spec

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
)

// Create builds a service spec from the flags and arguments (image, command and command arguments) of
// "service create". The spec does not include secrets and configs (see Secrets and Configs). Networks appear
// as the user typed them and are not resolved to IDs.
func Create(f flags.Set, args []string) (swarm.ServiceSpec, error) {
	mode, err := serviceMode(f)
	if err != nil {
		return swarm.ServiceSpec{}, err
	}
	env, err := Environment(f)
	if err != nil {
		return swarm.ServiceSpec{}, err
	}
	if f.Changed("schedule") && f.Text("schedule") == "" {
		return swarm.ServiceSpec{}, errors.New(
			`--schedule is empty, and a job without a schedule would run immediately: specify a schedule such as "30 3 * * *", or omit the flag`,
		)
	}
	c := &swarm.ContainerSpec{
		Image: args[0],
		Args:  args[1:],
		Env:   env,
		// Init is always set, as in the Docker CLI, so that the Docker engine's default does not apply.
		Init:      new(bool),
		Mounts:    flags.Get[[]mount.Mount](f, "mount"),
		DNSConfig: &swarm.DNSConfig{},
	}
	s := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: f.Text("name"), Labels: map[string]string{}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: c,
			Networks:      flags.Get[[]swarm.NetworkAttachmentConfig](f, "network"),
			Resources: &swarm.ResourceRequirements{Limits: &swarm.Limit{}, Reservations: &swarm.Resources{
				GenericResources: flags.Get[[]swarm.GenericResource](f, "generic-resource"),
			}},
			Placement: &swarm.Placement{},
		},
		Mode:         mode,
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeVIP, Ports: slices.Concat(flags.Get[[][]swarm.PortConfig](f, "publish")...)},
	}
	if err := Update(f, &s); err != nil {
		return s, err
	}
	c.CapabilityAdd, c.CapabilityDrop = api.Capabilities(f.List("cap-add"), f.List("cap-drop"))
	return s, nil
}

// schedule sets the label that holds a job's schedule. An empty --schedule removes that label and the related
// labels that have no meaning without a schedule.
func schedule(f flags.Set, labels map[string]string) map[string]string {
	if !f.Changed("schedule") {
		return labels
	}
	labels = maps.Clone(labels)
	delete(labels, api.ScheduleLabel)
	if f.Text("schedule") == "" {
		maps.DeleteFunc(labels, func(name, _ string) bool { return strings.HasPrefix(name, api.ScheduleLabel+".") })
	}
	if text := f.Text("schedule"); text != "" {
		if labels == nil {
			labels = map[string]string{}
		}
		labels[api.ScheduleLabel] = text
	}
	return labels
}

func serviceMode(f flags.Set) (swarm.ServiceMode, error) {
	name := "replicated"
	if f.Changed("mode") {
		name = f.Text("mode")
	}
	var replicas, concurrent *uint64
	if f.Changed("replicas") {
		replicas = new(flags.Get[uint64](f, "replicas"))
	}
	if f.Changed("max-concurrent") {
		concurrent = new(flags.Get[uint64](f, "max-concurrent"))
	}
	var mode swarm.ServiceMode
	switch name {
	case "global", "global-job":
		if replicas != nil {
			return mode, errors.New("replicas can only be used with replicated or replicated-job mode")
		}
		if f.Changed("replicas-max-per-node") && flags.Get[uint64](f, "replicas-max-per-node") > 0 {
			return mode, errors.New("replicas-max-per-node can only be used with replicated or replicated-job mode")
		}
		if concurrent != nil {
			return mode, errors.New("max-concurrent can only be used with replicated-job mode")
		}
		if name == "global-job" {
			mode.GlobalJob = &swarm.GlobalJob{}
		} else {
			mode.Global = &swarm.GlobalService{}
		}
	case "replicated":
		if concurrent != nil {
			return mode, errors.New("max-concurrent can only be used with replicated-job mode")
		}
		mode.Replicated = &swarm.ReplicatedService{Replicas: replicas}
	case "replicated-job":
		if concurrent == nil {
			concurrent = replicas
		}
		mode.ReplicatedJob = &swarm.ReplicatedJob{MaxConcurrent: concurrent, TotalCompletions: replicas}
	default:
		return mode, errors.New("Unknown mode: " + name + ": --mode must be replicated, global, replicated-job or global-job")
	}
	return mode, nil
}

// Environment returns the environment variables from --env-file and --env. If a variable is set more than
// once, the last value wins.
func Environment(f flags.Set) ([]string, error) {
	var env []string
	for _, path := range f.List("env-file") {
		more, err := ReadEnvFile(path)
		// Only this error gets a prefix. The other errors use the same text as the Docker CLI.
		if errors.As(err, new(*bounded.TooLargeError)) {
			return nil, fmt.Errorf("--env-file: %w", err)
		}
		if err != nil {
			return nil, err
		}
		env = append(env, more...)
	}
	return byKey(append(env, f.List("env")...)), nil
}

var healthFlags = []string{"health-cmd", "health-interval", "health-retries", "health-start-interval", "health-start-period", "health-timeout"}

// healthcheck applies the health check flags to a copy of the current health check. A nil health check means
// that the image's health check is used.
func healthcheck(f flags.Set, old *container.HealthConfig) (*container.HealthConfig, error) {
	given := f.AnyChanged(healthFlags...)
	if f.Bool("no-healthcheck") {
		if given {
			return nil, errors.New("--no-healthcheck conflicts with --health-* options")
		}
		return &container.HealthConfig{Test: []string{"NONE"}}, nil
	}
	if !given {
		return old, nil
	}
	var h container.HealthConfig
	if old != nil {
		h = *old
	}
	if len(h.Test) > 0 && h.Test[0] == "NONE" {
		h.Test = nil
	}
	if f.Changed("health-cmd") {
		h.Test = nil
		if cmd := f.Text("health-cmd"); cmd != "" {
			h.Test = []string{"CMD-SHELL", cmd}
		}
	}
	set(f, "health-interval", &h.Interval)
	set(f, "health-timeout", &h.Timeout)
	set(f, "health-start-period", &h.StartPeriod)
	set(f, "health-start-interval", &h.StartInterval)
	if f.Changed("health-retries") {
		h.Retries = int(flags.Get[int64](f, "health-retries"))
	}
	if old == nil && len(h.Test) == 0 && !f.AnyChanged(healthFlags[1:]...) {
		return nil, nil // An empty --health-cmd has no effect when the service has no health check of its own.
	}
	return &h, nil
}

// restartPolicy applies the restart flags to a copy of the current restart policy. A nil policy means that
// the server's default is used.
func restartPolicy(f flags.Set, old *swarm.RestartPolicy) *swarm.RestartPolicy {
	if !f.AnyChanged("restart-condition", "restart-delay", "restart-max-attempts", "restart-window") {
		return old
	}
	var p swarm.RestartPolicy
	if old != nil {
		p = *old
	} else {
		p.Condition = swarm.RestartPolicyConditionAny
		p.Delay = new(5 * time.Second)
		p.MaxAttempts = new(uint64(0))
	}
	if f.Changed("restart-condition") {
		p.Condition = swarm.RestartPolicyCondition(f.Text("restart-condition"))
	}
	if f.Changed("restart-delay") {
		p.Delay = new(flags.Get[time.Duration](f, "restart-delay"))
	}
	if f.Changed("restart-max-attempts") {
		p.MaxAttempts = new(flags.Get[uint64](f, "restart-max-attempts"))
	}
	if f.Changed("restart-window") {
		p.Window = new(flags.Get[time.Duration](f, "restart-window"))
	}
	return &p
}

// rollout applies the update-* or rollback-* flags to a copy of the current update or rollback settings. Nil
// settings mean that the server's default is used.
func rollout(f flags.Set, kind string, old *swarm.UpdateConfig) *swarm.UpdateConfig {
	name := func(what string) string { return kind + "-" + what }
	if !f.AnyChanged(name("parallelism"), name("delay"), name("monitor"), name("failure-action"), name("max-failure-ratio"), name("order")) {
		return old
	}
	c := swarm.UpdateConfig{
		Parallelism:   1,
		FailureAction: swarm.UpdateFailureActionPause,
		Monitor:       5 * time.Second,
		Order:         swarm.UpdateOrderStopFirst,
	}
	if old != nil {
		c = *old
	}
	set(f, name("parallelism"), &c.Parallelism)
	set(f, name("delay"), &c.Delay)
	set(f, name("monitor"), &c.Monitor)
	set(f, name("failure-action"), &c.FailureAction)
	set(f, name("max-failure-ratio"), &c.MaxFailureRatio)
	set(f, name("order"), &c.Order)
	return &c
}

func logDriver(f flags.Set) *swarm.Driver {
	if f.Text("log-driver") == "" {
		return nil
	}
	return &swarm.Driver{Name: f.Text("log-driver"), Options: pairs(f.List("log-opt"))}
}

// set copies a flag's value if the user gave the flag.
func set[T any](f flags.Set, name string, into *T) {
	if f.Changed(name) {
		*into = flags.Get[T](f, name)
	}
}
