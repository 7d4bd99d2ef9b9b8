package specs

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// CronjobPrefix is the prefix of the labels of crazymax/swarm-cronjob, an add-on for Docker Swarm that scales
// an ordinary service up when a run is due. In shoal, a service with these labels runs as a scheduled job, so
// the add-on is not needed.
const CronjobPrefix = "swarm.cronjob."

// Cronjob holds the swarm-cronjob labels that have an effect in shoal. The labels for registry credentials
// and digest lookup have no effect, because shoal stores the credentials and the image's digest with the
// service.
type Cronjob struct {
	Schedule    string
	SkipRunning bool
	Replicas    uint64
}

// ReadCronjob parses a service's swarm-cronjob labels. It returns nil if the labels do not enable a schedule.
func ReadCronjob(labels map[string]string) (*Cronjob, error) {
	if _, ok := labels[CronjobPrefix+"enable"]; !ok {
		return nil, nil
	}
	flags := map[string]bool{}
	for _, name := range []string{"enable", "skip-running", "registry-auth", "query-registry"} {
		value, ok := labels[CronjobPrefix+name]
		if !ok {
			continue
		}
		on, err := parse.BasicBool(value)
		if err != nil {
			return nil, fmt.Errorf("label %s%s=%s: must be true or false", CronjobPrefix, name, value)
		}
		flags[name] = on
	}
	if !flags["enable"] {
		return nil, nil
	}
	c := &Cronjob{Schedule: labels[CronjobPrefix+"schedule"], SkipRunning: flags["skip-running"], Replicas: 1}
	if value, ok := labels[CronjobPrefix+"replicas"]; ok {
		n, err := strconv.ParseUint(value, 10, 64)
		if err != nil || n < 1 || n > api.MaxTasks {
			return nil, fmt.Errorf("label %sreplicas=%s: must be a number from 1 to %d", CronjobPrefix, value, api.MaxTasks)
		}
		c.Replicas = n
	}
	return c, nil
}

// CronjobCapabilitiesLabel is the swarm-cronjob label that adds Linux capabilities to tasks.
const CronjobCapabilitiesLabel = CronjobPrefix + "capabilities"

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

// withoutCronjobCapabilities returns a revision's spec as a user would write it, without the Linux
// capabilities that the swarm-cronjob label adds.
func withoutCronjobCapabilities(s swarm.ServiceSpec) swarm.ServiceSpec {
	if names, _ := api.Capabilities(cronjobCapabilities(s.Labels), nil); len(names) > 0 && s.TaskTemplate.ContainerSpec != nil {
		container := *s.TaskTemplate.ContainerSpec
		container.CapabilityAdd = slices.DeleteFunc(slices.Clone(container.CapabilityAdd), func(name string) bool { return slices.Contains(names, name) })
		s.TaskTemplate.ContainerSpec = &container
	}
	return s
}

// hasCronjobCapabilities reports whether swarm-cronjob labels add Linux capabilities to tasks. They do so
// only if the swarm-cronjob enable label is true.
func hasCronjobCapabilities(labels map[string]string) bool {
	return len(cronjobCapabilities(labels)) > 0
}

func cronjobCapabilities(labels map[string]string) []string {
	list := labels[CronjobCapabilitiesLabel]
	if c, err := ReadCronjob(labels); err != nil || c == nil || list == "" {
		return nil
	}
	return strings.Split(list, ",")
}
