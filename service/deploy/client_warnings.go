package deploy

import (
	"slices"

	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/rules/standing"
)

// Warnings returns the cluster's warnings about a change. A dry run and a deployment both print this list.
func (c Change) Warnings() []string { return planner.WarningsOf(c.Preview) }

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
