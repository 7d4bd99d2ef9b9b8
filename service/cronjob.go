package service

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/lib/parse"
)

// cronjobPrefix is the prefix of the labels of crazymax/swarm-cronjob, an add-on for Docker Swarm that scales
// an ordinary service up when a run is due. In shoal, a service with these labels runs as a scheduled job, so
// the add-on is not needed.

const cronjobPrefix = "swarm.cronjob."

// cronjob holds the swarm-cronjob labels that have an effect in shoal. The labels for registry credentials
// and digest lookup have no effect, because shoal stores the credentials and the image's digest with the
// service.
type cronjob struct {
	schedule string
	skip     bool
	replicas uint64
}

// readCronjob parses a service's swarm-cronjob labels. It returns nil if the labels do not enable a schedule.
func readCronjob(labels map[string]string) (*cronjob, error) {
	if _, ok := labels[cronjobPrefix+"enable"]; !ok {
		return nil, nil
	}
	flags := map[string]bool{}
	for _, name := range []string{"enable", "skip-running", "registry-auth", "query-registry"} {
		value, ok := labels[cronjobPrefix+name]
		if !ok {
			continue
		}
		on, err := parse.BasicBool(value)
		if err != nil {
			return nil, fmt.Errorf("label %s%s=%s: must be true or false", cronjobPrefix, name, value)
		}
		flags[name] = on
	}
	if !flags["enable"] {
		return nil, nil
	}
	c := &cronjob{schedule: labels[cronjobPrefix+"schedule"], skip: flags["skip-running"], replicas: 1}
	if value, ok := labels[cronjobPrefix+"replicas"]; ok {
		n, err := strconv.ParseUint(value, 10, 64)
		if err != nil || n < 1 || n > api.MaxTasks {
			return nil, fmt.Errorf("label %sreplicas=%s: must be a number from 1 to %d", cronjobPrefix, value, api.MaxTasks)
		}
		c.replicas = n
	}
	return c, nil
}

// modeOf returns the effective mode of a service. A service with a schedule runs as a job, even if its spec
// has another mode.
func modeOf(s *api.Service) swarm.ServiceMode {
	if s.Schedule == nil || api.Job(s.Spec.Mode) {
		return s.Spec.Mode
	}
	if s.Spec.Mode.Global != nil {
		return swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
	}
	n := uint64(1)
	if c, err := readCronjob(s.Spec.Labels); err == nil && c != nil {
		n = c.replicas
	}
	return swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: &n, TotalCompletions: &n}}
}

// CronjobCapabilitiesLabel is the swarm-cronjob label that adds Linux capabilities to tasks.
const CronjobCapabilitiesLabel = cronjobPrefix + "capabilities"

// WithCronjobCapabilities returns a service's spec as its tasks receive it, with the Linux capabilities from
// the swarm-cronjob label added.
func WithCronjobCapabilities(s swarm.ServiceSpec) swarm.ServiceSpec {
	if names := cronjobCapabilities(s.Labels); len(names) > 0 && s.TaskTemplate.ContainerSpec != nil {
		container := *s.TaskTemplate.ContainerSpec
		container.CapabilityAdd, container.CapabilityDrop = api.Capabilities(slices.Concat(container.CapabilityAdd, names), container.CapabilityDrop)
		s.TaskTemplate.ContainerSpec = &container
	}
	return s
}

// WithoutCronjobCapabilities returns a revision's spec as a user would write it, without the Linux
// capabilities that the swarm-cronjob label adds.
func WithoutCronjobCapabilities(s swarm.ServiceSpec) swarm.ServiceSpec {
	if names, _ := api.Capabilities(cronjobCapabilities(s.Labels), nil); len(names) > 0 && s.TaskTemplate.ContainerSpec != nil {
		container := *s.TaskTemplate.ContainerSpec
		container.CapabilityAdd = slices.DeleteFunc(slices.Clone(container.CapabilityAdd), func(name string) bool { return slices.Contains(names, name) })
		s.TaskTemplate.ContainerSpec = &container
	}
	return s
}

// HasCronjobCapabilities reports whether swarm-cronjob labels add Linux capabilities to tasks. They do so
// only if the swarm-cronjob enable label is true.
func HasCronjobCapabilities(labels map[string]string) bool {
	return len(cronjobCapabilities(labels)) > 0
}

func cronjobCapabilities(labels map[string]string) []string {
	list := labels[CronjobCapabilitiesLabel]
	if c, err := readCronjob(labels); err != nil || c == nil || list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

// SentByCronjob reports whether a service update was sent by the swarm-cronjob add-on to start a run. Only
// that add-on sets ForceUpdate to the service's version.
func SentByCronjob(s *api.Service, spec *swarm.ServiceSpec, version uint64) bool {
	c, err := readCronjob(s.Spec.Labels)
	return err == nil && c != nil && spec.TaskTemplate.ForceUpdate == version && s.Spec.TaskTemplate.ForceUpdate != version
}

// LeftToCronjob reports whether the swarm-cronjob add-on, rather than shoal, still starts a service's runs.
// This is the case if a release without schedule support stored the service and no user has deployed or
// updated it since. The schedule's time zone is a setting of the add-on, so taking over automatically could
// start runs at the wrong time.
func LeftToCronjob(s *api.Service) bool {
	c, err := readCronjob(s.Spec.Labels)
	return err == nil && c != nil && s.Schedule == nil
}
