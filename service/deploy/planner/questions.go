package planner

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// takeQuestions adds the questions of the leader's dry run to the plan, and drops those that do not apply.
func (p *planner) takeQuestions(preview *api.Preview) {
	preview.Questions = slices.DeleteFunc(preview.Questions, func(q api.Question) bool {
		_, exists := p.had[q.FormerService]
		isInOtherFiles := exists && p.IgnoreOrphans
		return q.FormerService != "" && (p.stack.Defines(q.FormerService) || isInOtherFiles)
	})
	p.result.addQuestions(preview.Questions...)
}

// addQuestions adds the questions that the plan does not have yet.
func (p *Plan) addQuestions(questions ...api.Question) {
	p.Questions = AddQuestions(p.Questions, questions...)
}

// AddQuestions returns a list of questions with those added that it does not have yet.
func AddQuestions(list []api.Question, questions ...api.Question) []api.Question {
	for _, q := range questions {
		if !slices.ContainsFunc(list, func(had api.Question) bool { return had.ID() == q.ID() }) {
			list = append(list, q)
		}
	}
	return list
}

// WarningsOf returns the warnings in the cluster's dry run of a change, which may be nil. A dry run and a deployment both
// print this list. That a change runs its pre-update command is a step of the change, and no warning.
func WarningsOf(preview *api.Preview) []string {
	if preview == nil {
		return nil
	}
	steps := api.NoteTexts(api.NotesWith(preview.CodedWarnings, api.ReasonBeforeCommand))
	warnings := slices.DeleteFunc(slices.Clone(preview.Warnings), func(text string) bool { return slices.Contains(steps, text) })
	if why := preview.StopsFirst; why != "" {
		warnings = append(warnings, "the update order is start-first, but there is no room for additional tasks, so one task at a time "+
			"is stopped before its replacement starts: "+why)
	}
	return warnings
}

// WarnedOf returns the warnings that the user has got for a plan, by the name of their service.
func (p *Plan) WarnedOf() map[string][]string {
	warned := map[string][]string{}
	for _, c := range p.Changes {
		for _, q := range p.Questions { // The response to a write repeats a question as a warning.
			warned[c.Name] = append(warned[c.Name], q.Text)
		}
		warned[c.Name] = append(warned[c.Name], WarningsOf(c.Preview)...)
	}
	return warned
}
