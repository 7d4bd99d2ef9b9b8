package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// An entry of the top-level field jobs has the fields of a service, and triggers. It becomes a service in the mode
// replicated-job as soon as it is loaded, so that everything else treats the two alike. The checker records its fields
// under services.NAME, too.

// jobsField is the top-level field that holds jobs.
const jobsField = "jobs"

// These are the values of shoal.schedule.deadline for the values of missed_fires.
const (
	catchUpDeadline = "8760h"
	skipDeadline    = "1m"
)

// addJobs moves the jobs of a model to its services. A service has one schedule, so each further schedule of a job gets a
// service of its own.
func addJobs(model *types.Project) error {
	if len(model.Jobs)+len(model.DisabledJobs) == 0 {
		return nil
	}
	model.Services, model.DisabledServices = cloneMap(model.Services), cloneMap(model.DisabledServices)
	jobs := model.AllJobs()
	for _, key := range slices.Sorted(maps.Keys(jobs)) {
		into := model.DisabledServices
		if _, enabled := model.Jobs[key]; enabled {
			into = model.Services
		}
		for _, s := range servicesOfJob(key, jobs[key]) {
			_, isEnabled := model.Services[s.Name]
			_, isDisabled := model.DisabledServices[s.Name]
			if isEnabled || isDisabled {
				return fmt.Errorf("jobs.%s: another service or job has the name %s: rename one of them", key, s.Name)
			}
			into[s.Name] = s
		}
	}
	model.Jobs, model.DisabledJobs = nil, nil
	return nil
}

func servicesOfJob(key string, job types.JobConfig) (services []types.ServiceConfig) {
	add := func(name string, labels types.Labels) {
		services = append(services, types.ServiceConfig{
			Name: name, Profiles: job.Profiles, ContainerSpec: job.ContainerSpec, WorkloadSpec: job.WorkloadSpec,
			Extensions: job.Extensions,
			Deploy: &types.DeployConfig{
				Mode: "replicated-job", Labels: labels,
				RestartPolicy: &types.RestartPolicy{Condition: "none"},
			},
		})
	}
	schedules := copied(job.Triggers).Schedule
	if len(schedules) == 0 {
		add(key, nil)
	}
	for i, schedule := range schedules {
		labels := types.Labels{api.ScheduleLabel: schedule.Cron, api.ScheduleLabel + ".deadline": catchUpDeadline}
		if schedule.MissedFires == "skip" {
			labels[api.ScheduleLabel+".deadline"] = skipDeadline
		}
		if schedule.Timezone != "" {
			labels[api.ScheduleLabel+".timezone"] = schedule.Timezone
		}
		if i == 0 {
			add(key, labels)
		} else {
			add(fmt.Sprintf("%s-schedule-%d", key, i+1), labels)
		}
	}
	return services
}

// disableManualJobs leaves out the jobs without a schedule, unless the selection names them or a deployed service
// depends on them.
func (p *Project) disableManualJobs() {
	manual := map[string]bool{}
	var needed []string
	for key, s := range p.model.Services {
		if p.checker.jobs[key] && copied(s.Deploy).Labels[api.ScheduleLabel] == "" && !slices.Contains(p.selection.Services, key) {
			manual[key] = true
		} else {
			needed = append(needed, key)
		}
	}
	for ; len(needed) > 0; needed = needed[1:] {
		for key := range p.model.Services[needed[0]].DependsOn {
			if manual[key] {
				delete(manual, key)
				needed = append(needed, key)
			}
		}
	}
	for key := range manual {
		p.model.DisabledServices[key] = p.model.Services[key]
		delete(p.model.Services, key)
	}
}

// triggers warns about the triggers of a job that the cluster does not apply. The library checks their form.
func (c *checker) triggers(s *source, n *yaml.Node, path string) {
	if manual := child(n, "manual"); manual != nil && c.text(manual.Value) == "false" {
		c.addValueFinding(s, manual, path+".manual", Warned, "false is ignored: anyone who may update a job can also start it")
	}
	for i, schedule := range listEntries(child(n, "schedule")) {
		if policy := child(schedule, "concurrency"); policy != nil && c.text(policy.Value) == "queue" {
			c.addValueFinding(s, policy, fmt.Sprintf("%s.schedule[%d].concurrency", path, i), Warned,
				"queue is ignored: a run is skipped while the previous run is in progress")
		}
	}
}

// childPath returns the path under which the checker records an entry of a mapping.
func (c *checker) childPath(path, key string) string {
	if path != jobsField {
		return join(path, key)
	}
	c.jobs[key] = true
	return "services." + key
}

// isJobPath reports whether a recorded path belongs to a job.
func (c *checker) isJobPath(path string) bool { return c.jobs[finding{path: path}.service()] }

// asJobPath returns a recorded path as the file has it.
func asJobPath(path string) string { return jobsField + strings.TrimPrefix(path, "services") }

// markJobFindings makes the findings about jobs show the paths that the file has.
func (c *checker) markJobFindings() {
	for i, f := range c.findings {
		c.findings[i].isInJob = c.isJobPath(f.path)
	}
}
