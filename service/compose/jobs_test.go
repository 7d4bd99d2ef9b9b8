package compose

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestJobs(t *testing.T) {
	files := map[string]string{"job.env": "A=1\n", "job.labels": "l=2\n", "compose.yaml": `
services:
  web: {image: x, depends_on: {migrate: {condition: service_completed_successfully}}}
jobs:
  migrate: {image: x, triggers: {manual: true}}
  import: {build: ., triggers: {manual: true}, depends_on: [web]}
  report:
    image: x
    command: echo "a b"
    env_file: job.env
    label_file: job.labels
    volumes: ["out:/out"]
    cpu_shares: 2
    triggers:
      schedule: ["0 3 * * *", {cron: "@weekly", timezone: Europe/Paris, missed_fires: skip, concurrency: queue}]
volumes: {out: }`}
	c := projectOf(t, files)
	wantEqual(t, "left out", c.Unselected, []string{"st_import"})
	for _, key := range []string{"migrate", "report", "report-schedule-2"} {
		if spec := c.service(key).Spec; spec.Mode.ReplicatedJob == nil || spec.TaskTemplate.RestartPolicy.Condition != swarm.RestartPolicyConditionNone {
			t.Errorf("%s is no job that runs once: %+v", key, spec)
		}
	}
	settings := func(key string) []any {
		s, err := api.ReadSettings(c.service(key).Spec.Labels)
		return []any{s.Schedule, s.TimeZone, s.RunDeadline.Minutes(), err}
	}
	wantEqual(t, "first schedule", settings("report"), []any{"0 3 * * *", "", 365 * 24 * 60.0, nil})
	wantEqual(t, "second schedule", settings("report-schedule-2"), []any{"@weekly", "Europe/Paris", 1.0, nil})
	box := c.box("report")
	wantEqual(t, "fields", []any{box.Args, box.Env, box.Labels["l"], box.Mounts[0].Source}, []any{[]string{"echo", "a b"}, []string{"A=1"}, "2", "st_out"})
	warnings := strings.Join(c.warnings, "\n")
	for _, want := range []string{":13: jobs.report.cpu_shares is ignored", ":15: jobs.report.triggers.schedule[1].concurrency: queue is ignored"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("%q is missing in:\n%s", want, warnings)
		}
	}
	if build := projectOf(t, files, "import").service("import").Build; !filepath.IsAbs(build.Context) {
		t.Errorf("the selected job is built from %q", build.Context)
	}
}

func TestRefusedJobs(t *testing.T) {
	for job, want := range map[string]string{
		"web: {image: x, triggers: {manual: true}}": "has the name web",
		"j: {image: x}":                          "triggers",
		"j: {imag: x, triggers: {manual: true}}": ":4: jobs.j.imag: there is no such field",
		"j: {image: x, networks: [no], triggers: {schedule: ['@daily']}}": ":4: jobs.j.networks.no",
	} {
		if _, err := convertAs(t, ComposeSemantics, webWith("")+"jobs: {"+job+"}"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", job, err)
		}
	}
}
