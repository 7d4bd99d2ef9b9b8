package service

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// The labels of crazymax/swarm-cronjob, an add-on for Docker Swarm. It scales an
// ordinary service up when a run is due. Here such a service runs as a job, and the
// add-on is not needed.

const cronjobPrefix = "swarm.cronjob."

// cronjob holds the add-on's labels that have a meaning here. Credentials and the
// image's digest are stored with the service, so those that ask for them do nothing.
type cronjob struct {
	schedule string
	skip     bool
	replicas uint64
}

// readCronjob returns nil if the labels enable no schedule.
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
		on, err := strconv.ParseBool(value)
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

// modeOf returns the mode that a service's tasks run in.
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

// CronjobCapabilitiesLabel is the add-on's label that gives tasks capabilities.
const CronjobCapabilitiesLabel = cronjobPrefix + "capabilities"

// WithCronjobCapabilities returns a service's spec as its tasks get it: with the
// capabilities of the add-on's label.
func WithCronjobCapabilities(s swarm.ServiceSpec) swarm.ServiceSpec {
	if names := cronjobCapabilities(s.Labels); len(names) > 0 && s.TaskTemplate.ContainerSpec != nil {
		container := *s.TaskTemplate.ContainerSpec
		container.CapabilityAdd, container.CapabilityDrop = api.Capabilities(slices.Concat(container.CapabilityAdd, names), container.CapabilityDrop)
		s.TaskTemplate.ContainerSpec = &container
	}
	return s
}

// WithoutCronjobCapabilities returns the spec of a revision as a user would write it: what
// the add-on's label gives is not in it.
func WithoutCronjobCapabilities(s swarm.ServiceSpec) swarm.ServiceSpec {
	if names, _ := api.Capabilities(cronjobCapabilities(s.Labels), nil); len(names) > 0 && s.TaskTemplate.ContainerSpec != nil {
		container := *s.TaskTemplate.ContainerSpec
		container.CapabilityAdd = slices.DeleteFunc(slices.Clone(container.CapabilityAdd), func(name string) bool { return slices.Contains(names, name) })
		s.TaskTemplate.ContainerSpec = &container
	}
	return s
}

// HasCronjobCapabilities reports whether labels give tasks capabilities. They do so only while the add-on is enabled.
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

// SentByCronjob reports whether an update is the add-on's start of a run. Only the add-on
// sets ForceUpdate to the service's version.
func SentByCronjob(s *api.Service, spec *swarm.ServiceSpec, version uint64) bool {
	c, err := readCronjob(s.Spec.Labels)
	return err == nil && c != nil && spec.TaskTemplate.ForceUpdate == version && s.Spec.TaskTemplate.ForceUpdate != version
}

// LeftToCronjob reports whether the add-on starts a service's runs: a release without
// schedules stored it, and no user has deployed or updated it since. The time zone of its
// schedule is a setting of the add-on, so taking it over by itself could start it at the
// wrong time.
func LeftToCronjob(s *api.Service) bool {
	c, err := readCronjob(s.Spec.Labels)
	return err == nil && c != nil && s.Schedule == nil
}
