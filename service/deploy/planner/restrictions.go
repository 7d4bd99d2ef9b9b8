package planner

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// This file keeps a deployment from newly ignoring a setting that confines or checks a container.

// questionIgnoredSetting means that a service would run without a protection that its Compose file asks for.
const questionIgnoredSetting api.QuestionKind = "ignored-setting"

// applyRestrictions gives a service the restrictions of its stack file. If the service has been running without one that its
// file already had, it gets that restriction only together with new tasks, so that an unchanged file replaces no task.
func (p *planner) applyRestrictions(op Operation) {
	var postponed []compose.Restriction
	for _, r := range op.Service.Restrictions {
		runsWithout := op.ID != "" && !r.IsIn(op.Had.Spec) && p.state.EarlierFiles.MayHave(op.Service.Key, r)
		switch {
		case r.Obstacle != "" && runsWithout:
			p.result.Warnings = append(p.result.Warnings, fmt.Sprintf("service %s keeps running without %q: %s", op.Name, r, r.Obstacle))
		case r.Obstacle != "":
			text := fmt.Sprintf("service %s would run without %q: %s", op.Name, r, r.Obstacle)
			p.result.addQuestions(api.Question{Kind: questionIgnoredSetting, Subject: op.Name + " " + r.String(), Text: text})
		case runsWithout && !r.IsIn(op.Service.Spec):
			postponed = append(postponed, r)
		default:
			op.Service.Spec = r.Apply(op.Service.Spec)
		}
	}
	getsNewTasks := len(postponed) > 0 && p.replacesTasks(op, op.Service.Spec)
	for _, r := range postponed {
		text := "service %s keeps running without %q until a deployment replaces its tasks: to apply it now, add any entry to the service's labels"
		if getsNewTasks {
			text = "service %s has been running without %q, and its new tasks get that restriction"
			op.Service.Spec = r.Apply(op.Service.Spec)
		}
		p.result.Warnings = append(p.result.Warnings, fmt.Sprintf(text, op.Name, r))
	}
}

// askAboutHealthChecks adds a question for each new health check that the engine would not run. Such a task would get traffic
// before it is ready, and a broken update would not be reverted.
func (p *planner) askAboutHealthChecks() {
	for _, s := range p.stack.Services {
		had := p.result.lastSpec(s.Spec.Name, p.had[s.Spec.Name])
		if !compose.IsIgnoredHealthTest(healthTestOf(s.Spec)) || compose.IsIgnoredHealthTest(healthTestOf(had)) {
			continue
		}
		text := fmt.Sprintf(`service %s would run without its health check: begin the list in healthcheck.test with "CMD" or "CMD-SHELL"`, s.Spec.Name)
		p.result.addQuestions(api.Question{Kind: questionIgnoredSetting, Subject: s.Spec.Name + " healthcheck", Text: text})
	}
}

func healthTestOf(spec swarm.ServiceSpec) []string {
	if box := spec.TaskTemplate.ContainerSpec; box != nil && box.Healthcheck != nil {
		return box.Healthcheck.Test
	}
	return nil
}
