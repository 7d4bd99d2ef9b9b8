package deploy

import (
	"slices"
	"strings"

	"shoal/cluster/api"
	"shoal/service/compose"
	"shoal/service/rules/writers"
)

// Warnings returns the cluster's warnings about a change. A dry run and a deployment both print this list.
func (c Change) Warnings() []string {
	if c.Preview == nil {
		return nil
	}
	warnings := slices.Clone(c.Preview.Warnings)
	if why := c.Preview.StopsFirst; why != "" {
		warnings = append(warnings, "the update order is start-first, but there is no room for additional tasks, so one task at a time "+
			"is stopped before its replacement starts: "+why)
	}
	return warnings
}

// warnOfPlan reports all warnings of a plan.
func (d *submission) warnOfPlan(plan *Plan) {
	d.warn(plan.warnings...)
	for _, c := range plan.Changes {
		prefix := "service " + c.Name + ": "
		for _, text := range c.Warnings() {
			if !d.wasWarnedAtLoad(text) {
				d.warn(prefix + strings.TrimPrefix(text, prefix))
			}
		}
	}
}

// warnedOf returns the warnings that the user has got for a plan, by the name of their service.
func (p *Plan) warnedOf() map[string][]string {
	warned := map[string][]string{}
	for _, c := range p.Changes {
		for _, q := range p.Questions { // The response to a write repeats a question as a warning.
			warned[c.Name] = append(warned[c.Name], q.Text)
		}
		warned[c.Name] = append(warned[c.Name], c.Warnings()...)
	}
	return warned
}

// wasWarnedAtLoad reports whether a text of the leader repeats a warning that package compose has given for the files.
func (d *submission) wasWarnedAtLoad(text string) bool {
	return d.stack.Semantics == compose.ComposeSemantics && slices.ContainsFunc(d.stack.Services, func(s compose.Service) bool {
		return slices.ContainsFunc(api.VolumeMounts("", &s.Spec, 1), func(m api.VolumeMount) bool {
			return text == "service "+s.Spec.Name+": "+writers.Warning(&s.Spec, m, nil)
		})
	})
}
