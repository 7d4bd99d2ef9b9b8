package deploy

import (
	"slices"

	"github.com/shoal-cluster/shoal/service/rules/standing"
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
	var texts []string
	for _, c := range plan.Changes {
		for _, warning := range c.Warnings() {
			if text := standing.About(c.Name, warning); !slices.Contains(texts, text) {
				texts = append(texts, text)
			}
		}
	}
	d.warn(texts...)
	d.warnOfOrphans(plan)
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
