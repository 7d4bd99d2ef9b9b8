package orchestrator

import (
	"cmp"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/cron"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// defaultRunDeadline is how late a scheduled job run may still start. It is long enough for a leader change
// or a short outage. With a much longer deadline, a nightly job could run in the middle of the day.
const defaultRunDeadline = time.Hour

// jobSchedule holds the cron schedule of a job and the related settings, parsed from the service's labels.
type jobSchedule struct {
	*cron.Schedule
	overlap  api.Overlap
	deadline time.Duration
}

// readJobSchedule parses the cron schedule in a service's labels. It returns nil if the service has no schedule.
func readJobSchedule(spec *swarm.ServiceSpec) (*jobSchedule, error) {
	settings, err := api.ReadSettings(spec.Labels)
	if err != nil {
		return nil, err
	}
	addon, err := specs.ReadCronjob(spec.Labels)
	if err != nil {
		return nil, err
	}
	t := &jobSchedule{overlap: cmp.Or(settings.Overlap, api.OverlapSkip), deadline: cmp.Or(settings.RunDeadline, defaultRunDeadline)}
	label, text, parse := api.ScheduleLabel, settings.Schedule, cron.Parse
	_, has := spec.Labels[label]
	switch {
	case has && addon != nil:
		return nil, fmt.Errorf("labels %s and %sschedule: a service has one schedule: remove one of them", label, specs.CronjobPrefix)
	case addon != nil:
		label, text, parse = specs.CronjobPrefix+"schedule", addon.Schedule, cron.ParseRobfig
		t.overlap = api.OverlapReplace
		if addon.SkipRunning {
			t.overlap = api.OverlapSkip
		}
	case has && !api.Job(spec.Mode):
		return nil, fmt.Errorf("label %s=%s: only jobs can have a schedule: use --mode replicated-job or global-job, "+
			"or set deploy.mode in the stack file", label, text)
	case !has:
		for _, name := range []string{"timezone", "overlap", "deadline"} {
			if _, ok := spec.Labels[label+"."+name]; ok {
				return nil, fmt.Errorf("label %s.%s: has no effect without a schedule, such as %s=@daily", label, name, label)
			}
		}
		return nil, nil
	}
	if t.Schedule, err = parse(text, settings.TimeZone); err != nil {
		if _, wrong := cron.Zone(settings.TimeZone); wrong != nil {
			label, text, err = api.ScheduleLabel+".timezone", settings.TimeZone, wrong
		}
		return nil, fmt.Errorf("label %s=%s: %w", label, text, err)
	}
	return t, nil
}

// CheckSchedule reports whether a service has a cron schedule. It returns an error if the schedule is invalid
// or never matches any date.
func CheckSchedule(spec *swarm.ServiceSpec) (has bool, err error) {
	t, err := readJobSchedule(spec)
	if err == nil && t != nil && t.Next(time.Unix(0, 0)).IsZero() {
		return true, fmt.Errorf("the schedule %q never matches: its months do not have that day; \"0 0 28 2 *\" is the 28th of February", scheduleText(spec))
	}
	return t != nil, err
}

// scheduleText returns the schedule as the user wrote it.
func scheduleText(spec *swarm.ServiceSpec) string {
	text := spec.Labels[specs.CronjobPrefix+"schedule"]
	if own, ok := spec.Labels[api.ScheduleLabel]; ok {
		text = own
	}
	if zone := spec.Labels[api.ScheduleLabel+".timezone"]; zone != "" {
		text += " in " + zone
	}
	return text
}

// NextRun returns the time of the next scheduled run of a job, in the schedule's time zone. It returns the
// zero time if no run is scheduled.
func NextRun(s *api.Service) time.Time {
	t, err := readJobSchedule(&s.Spec)
	if err != nil || t == nil || s.Schedule == nil || s.Settings().Stopped {
		return time.Time{}
	}
	return t.In(t.Next(s.Schedule.Until))
}
