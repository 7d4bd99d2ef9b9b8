package control

import (
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// This file decides who sees the values in environments, commands and configs. Package masking hides them from all others.

// seesValues reports whether the caller could get the values in some other way: by deploying, with a command in a task,
// or by revealing variables. Every change of a service needs one of these permissions, so a client that reads a spec and
// writes it back always has the real values.
func (c *Control) seesValues(may func(access.Verb, access.Kind) bool) bool {
	if c.rights == nil || c.rights.LogOnly || c.rights.Somewhere(access.Exec, access.Engine) {
		return true
	}
	return may(access.Update, access.Services) || may(access.Create, access.Services) ||
		may(access.Exec, access.Services) || may(access.Reveal, access.Variables)
}

// SeesAllValues reports whether the caller may see the values of every stack, and of objects that belong to no stack.
func (c *Control) SeesAllValues() bool { return c.seesValues(c.rights.Everywhere) }

// SeesValuesOf reports whether the caller may see the values of the service or volume that has these labels.
func (c *Control) SeesValuesOf(labels map[string]string) bool {
	stack := orchestrator.StackOf(c.View(), labels)
	return c.seesValues(func(v access.Verb, k access.Kind) bool { return c.rights.May(v, k, stack) })
}

// SeesValuesOfTask reports whether the caller may see the values in the spec of a task.
func (c *Control) SeesValuesOfTask(id string) bool {
	v := c.View()
	t, exists := v.Tasks.Get(id)
	return exists && c.SeesValuesOf(TaskLabels(v, t))
}

// SeesDataOfConfig reports whether the caller may see the content of a config.
func (c *Control) SeesDataOfConfig(config swarm.Annotations) bool {
	return c.SeesValuesOf(config.Labels) ||
		c.rights.May(access.Update, access.Configs, config.Labels[api.StackLabel]) ||
		c.rights.Names(access.UseConfig(config.Name))
}

// MatchesServiceLabels applies the label filter to the labels of a service as the caller sees them. Otherwise, the
// filter would confirm a guess of a hidden value.
func (c *Control) MatchesServiceLabels(f filters.Args, labels map[string]string) bool {
	if !AllLabels(f, "label", labels) {
		return false
	}
	return !f.Contains("label") || c.SeesValuesOf(labels) || AllLabels(f, "label", masking.Labels(labels))
}
