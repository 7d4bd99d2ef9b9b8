package serviceapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/images/imagecopies"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// Explain reports why a service's tasks, or a single task, are not running, and whether each node would
// accept one more task.
func Explain(c *control.Control, ref string) (api.Explanation, error) {
	v := c.View() // Use the unfiltered cluster state, because the resources that other users' services use also affect scheduling.
	s, err := control.FindService(c.Visible(), ref)
	if err == nil {
		e, err := explainService(c, v, s)
		e.Autoscaling = explainAutoscaling(c, s)
		routes := routeapi.Compile(c, v)
		e.SetNotes(slices.Concat(
			e.CodedNotes,
			api.NewNotes(api.ReasonCertificate, routes.ExplainCertificates(c, s)...),
			routes.Warnings(s),
			api.NewNotes(api.ReasonPolicyViolation, admission.Warnings(v, s.Problems)...),
			api.NewNotes(api.ReasonImageCopies, imagecopies.Notes(c, s)...),
		))
		return e, err
	}
	if !errdefs.IsNotFound(err) {
		return api.Explanation{}, err
	}
	t, err := control.FindTask(c.Visible(), ref)
	if errdefs.IsNotFound(err) {
		return api.Explanation{}, noServiceOrTask(errdefs.ErrNotFound.WithMessage("no service or task "+ref), ref)
	}
	if err != nil {
		return api.Explanation{}, err
	}
	return explainTask(c, v, t)
}

func explainService(c *control.Control, v *store.View, s *api.Service) (api.Explanation, error) {
	e := api.Explanation{Name: s.Spec.Name}
	notes := append(serviceNotes(c, v, s), api.NewNotes(api.ReasonUnbalanced, placementNotes(v, s)...)...)
	var waiting []*api.Task
	for t := range v.Tasks.By(store.ByService, s.ID) {
		switch {
		case t.MayResume():
			notes = append(notes, api.Note{Text: resumeNote(v, t), Code: api.ReasonTaskMayResume, Name: t.ID})
		case !scheduler.Wanted(t) || t.OneOff != nil || t.Status.State == swarm.TaskStateComplete && t.Iteration != nil:
		case taskHealth(v, t).Serves():
			e.Running++
			if t.Revision != s.Revision {
				e.Outdated++
			}
			// Skip warnings about image volumes, because the service's notes contain them once for all tasks.
			if warnings := t.Warnings(); len(warnings) > len(api.ImageVolumesIn(warnings)) {
				r := taskReason(v, t)
				text := fmt.Sprintf("%s runs on %s: %s", r.Name, r.Node, api.JoinNotes(warnings))
				notes = append(notes, api.Note{Text: text, Code: api.ReasonTaskWarning, Name: t.ID})
			}
		default:
			waiting = append(waiting, t)
		}
	}
	e.SetNotes(notes)
	slices.SortFunc(waiting, func(a, b *api.Task) int {
		return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.Home, b.Home), a.CreatedAt.Compare(b.CreatedAt))
	})
	slot := 1
	if len(waiting) > 0 {
		slot = waiting[0].Slot
	}
	for _, t := range waiting {
		e.Tasks = append(e.Tasks, taskReason(v, t))
	}
	var err error
	e.Nodes, err = verdicts(v, s.ID, s.Revision, slot)
	return e, err
}

func explainTask(c *control.Control, v *store.View, t *api.Task) (api.Explanation, error) {
	e := api.Explanation{Tasks: []api.TaskReason{taskReason(v, t)}}
	if s, ok := v.Services.Get(t.ServiceID); ok {
		e.Name = s.Spec.Name
		e.SetNotes(serviceNotes(c, v, s))
	}
	if t.NodeID != "" || !scheduler.Wanted(t) {
		return e, nil // The task has already been scheduled or is no longer wanted.
	}
	var err error
	e.Nodes, err = verdicts(v, t.ServiceID, t.Revision, t.Slot)
	if t.Home != "" { // The task can run on only one node.
		e.Nodes = slices.DeleteFunc(e.Nodes, func(n api.NodeVerdict) bool { return n.ID != t.Home })
	}
	return e, err
}

func serviceNotes(c *control.Control, v *store.View, s *api.Service) (notes []api.Note) {
	add := func(code api.ReasonCode, texts ...string) { notes = append(notes, api.NewNotes(code, texts...)...) }
	switch {
	case s.Settings().Stopped && s.Spec.Labels[api.RestoringDataLabel] != "":
		stack := s.Spec.Labels[api.StackLabel]
		add(api.ReasonServiceStopped, fmt.Sprintf("the service is stopped for a restore of its data: see 'shoal stack watch %s'", stack))
	case s.Settings().Stopped:
		add(api.ReasonServiceStopped, fmt.Sprintf("the service is stopped: 'shoal service start %s' starts it", s.Spec.Name))
	}
	if status := routeapi.Health(v, s).Status(); status != nil {
		add(status.Reason.Code, status.Message)
	}
	add(api.ReasonSidecarGroup, groupNotes(v, s)...)
	add(api.ReasonIneffectiveSetting, slices.Concat(misplacedSettings(s), scrapeProblems(v, s), preferProblems(v, s))...)
	add(api.ReasonAbsentClient, absentClients(v, s)...)
	add(api.ReasonMissingRuntime, missingRuntime(v, s)...)
	notes = slices.Concat(notes, notListeningWarnings(v, s, nil), volumeapi.Notes(v, s), affinityNotes(v, s, c.Now()))
	add(api.ReasonImageUpdates, followNotes(s)...)
	add(api.ReasonSecretVariable, secretVariableNotes(&s.Spec)...)
	add(api.ReasonLifecycleHook, api.DescribeHooks(s.Spec.Labels)...)
	add(api.ReasonBeforeCommand, beforeNotes(v, s)...)
	if s.Schedule != nil && !s.Settings().Stopped {
		text, reason := scheduleNote(c, v, s)
		add(reason.Code, text)
	}
	if orchestrator.LeftToCronjob(s) {
		add(api.ReasonLeftToCronjob, fmt.Sprintf("only swarm-cronjob starts this job for now: "+
			"after its next deployment or update, the cluster schedules the job itself, in UTC unless %s.timezone is set", api.ScheduleLabel))
	}
	if st := health.StoredUpdate(s); s.Hold == nil && (st.InProgress() || st.Paused()) {
		note := fmt.Sprintf("%s: %s", strings.ReplaceAll(string(st.State), "_", " "), st.Message)
		if st.Paused() {
			note += fmt.Sprintf("; continue with 'shoal service update %s'", s.Spec.Name)
		}
		if command := health.RollbackCommand(s.Spec.Name, historyOf(v, s)); command != "" && st.State == swarm.UpdateStatePaused {
			note += fmt.Sprintf(", or roll back with '%s'", command)
		}
		add(api.ReasonUpdateUnfinished, note)
	}
	return notes
}

// missingRuntime returns a note that explains what to do if no node has a service's runtime.
func missingRuntime(v *store.View, s *api.Service) []string {
	name := s.Settings().Runtime
	if api.CommonRuntime(name) {
		return nil
	}
	for n := range v.Nodes.All() {
		if scheduler.HasRuntime(n, name) {
			return nil
		}
	}
	return []string{
		fmt.Sprintf(
			"no node has the runtime %s: install it on a node, add it to \"runtimes\" in the engine's daemon.json, and reload the engine (systemctl reload docker)",
			name,
		),
	}
}

// placementNotes returns a note if the scheduler would now place some of a service's tasks on other nodes.
// This is common after a rollback and after nodes have come back.
func placementNotes(v *store.View, s *api.Service) []string {
	n := len(orchestrator.Balance(v, []*api.Service{s}))
	if n == 0 {
		return nil
	}
	tasks := "tasks"
	if n == 1 {
		tasks = "task"
	}
	return []string{fmt.Sprintf("%d %s would be on other nodes if placed now: running tasks are never moved automatically, use "+
		"'shoal rebalance %s' to move them", n, tasks, s.Spec.Name)}
}

func taskReason(v *store.View, t *api.Task) api.TaskReason {
	r := api.TaskReason{ID: t.ID, Name: strings.TrimSuffix(control.TaskName(v, t), "."+t.ID), State: string(t.Status.State), Why: t.Status.Err}
	if r.Why == "" {
		r.Why = t.Status.Message
	}
	r.Why = cmp.Or(sidecarWait(t), r.Why)
	if v.StaysOnDownNode(t) {
		r.Why = stayReason(v, t)
	}
	if no := whyNotRestarted(v, t); no != "" {
		r.Why += "; not tried again: " + no
	}
	if n, ok := v.Nodes.Get(nodeOf(t)); ok {
		r.Node = n.Description.Hostname
	}
	return r
}

// resumeNote returns a note that explains what will happen to a task whose node is DOWN.
func resumeNote(v *store.View, t *api.Task) string {
	r := taskReason(v, t)
	return fmt.Sprintf("%s may still run on %s, which is down: it keeps running if the node returns before a replacement serves", r.Name, r.Node)
}

// stayReason explains why a task on a node that is DOWN is not being replaced, and how to replace it.
func stayReason(v *store.View, t *api.Task) string {
	return fmt.Sprintf("its node %[1]s is down, and the task may still be running there: "+
		"the task is not replaced automatically (%s); 'shoal node update --availability drain %[1]s' replaces it", control.NodeName(v, t.NodeID), api.StayLabel)
}

// whyNotRestarted explains why the restart policy does not allow replacing a task that has exited. It returns
// "" for all other tasks.
func whyNotRestarted(v *store.View, t *api.Task) string {
	r, ok := v.Revisions.Get(t.Revision)
	if !ok || t.OneOff != nil || !api.Terminal(t.Status.State) || !scheduler.Wanted(t) {
		return ""
	}
	policy := r.Spec.TaskTemplate.RestartPolicy
	switch {
	case policy == nil:
		return ""
	case policy.Condition == swarm.RestartPolicyConditionNone,
		policy.Condition == swarm.RestartPolicyConditionOnFailure && t.Status.State == swarm.TaskStateComplete:
		return fmt.Sprintf("its restart condition is %s", policy.Condition)
	case !orchestrator.AttemptsExhausted(r, t):
		return ""
	case policy.Window != nil && *policy.Window > 0:
		return fmt.Sprintf("restarts are limited to %d within %s", *policy.MaxAttempts, *policy.Window)
	case *policy.MaxAttempts == 1:
		return "1 attempt is allowed"
	default:
		return fmt.Sprintf("%d attempts are allowed", *policy.MaxAttempts)
	}
}

func verdicts(v *store.View, serviceID, revision string, slot int) ([]api.NodeVerdict, error) {
	r, ok := v.Revisions.Get(revision)
	if !ok {
		return nil, nil
	}
	all, err := orchestrator.Explain(v, r, slot)
	if err != nil {
		return nil, err
	}
	tasks := map[string]int{}
	for t := range v.Tasks.By(store.ByService, serviceID) {
		if scheduler.Wanted(t) && !api.Terminal(t.Status.State) && t.OneOff == nil {
			tasks[t.NodeID]++
		}
	}
	var out []api.NodeVerdict
	for _, verdict := range all {
		n, ok := v.Nodes.Get(verdict.NodeID)
		if !ok {
			continue
		}
		out = append(out, api.NodeVerdict{ID: n.ID, Hostname: n.Description.Hostname, Why: verdict.Why, Tasks: tasks[n.ID]})
	}
	slices.SortStableFunc(out, func(a, b api.NodeVerdict) int { return cmp.Compare(a.Hostname, b.Hostname) })
	return out, nil
}
