package decide

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// runsUnready reports whether the program of a task runs, but the task waits for its health check or its ports.
func runsUnready(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStateStarting && hasProcess(t)
}

// PeerNamesHint explains a failed service whose replicas may wait for each other's DNS names, or returns "". In a stack
// file, these names resolve only for ready tasks. output has the log lines of a failed task, which also show the names
// from configuration files.
func (f *Follower) PeerNamesHint(output []string) string {
	spec := &f.spec
	resolvesEarly := api.HasComposeRules(spec.Labels) || api.ApartKey(spec.Labels) != ""
	if resolvesEarly || f.hasReadyTask || !f.hasWaitedUnready || spec.Mode.Replicated == nil || api.Replicas(spec.Mode) < 2 {
		return ""
	}
	stack, c := spec.Labels[api.StackLabel], spec.TaskTemplate.ContainerSpec
	key := strings.TrimPrefix(spec.Name, stack+"_")
	texts := slices.Concat(c.Env, c.Command, c.Args, output)
	if c.Healthcheck != nil {
		texts = append(texts, c.Healthcheck.Test...)
	}
	const text = "the replicas of %s may be waiting for each other: they use the name %s, which resolves only to tasks that are ready. " +
		"Give the service the label %s=%s, which needs a node for each replica%s; or deploy the files with 'shoal up'"
	slots := []string{regexp.QuoteMeta(stack+"-"+key+"-") + `\d+`}
	if before, after, isPerSlot := strings.Cut(c.Hostname, "{{.Task.Slot}}"); isPerSlot && before != "" {
		slots = append(slots, regexp.QuoteMeta(before)+`\d+`+regexp.QuoteMeta(after))
	}
	if name := findName(texts, slots...); name != "" {
		return fmt.Sprintf(text, spec.Name, name, api.ApartLabel, key, "")
	}
	if name := findName(texts, regexp.QuoteMeta("tasks."+key), regexp.QuoteMeta("tasks."+spec.Name)); name != "" {
		return fmt.Sprintf(text, spec.Name, name, api.ApartLabel, key, fmt.Sprintf(", and use names such as %s-%s-2", stack, key))
	}
	return ""
}

// findName returns the first whole hostname in some texts that matches one of the patterns, or "".
func findName(texts []string, patterns ...string) string {
	name := regexp.MustCompile(`(?:^|[^\w.-])(` + strings.Join(patterns, "|") + `)(?:$|[^\w-])`)
	if match := name.FindStringSubmatch(strings.Join(texts, " ")); match != nil {
		return match[1]
	}
	return ""
}
