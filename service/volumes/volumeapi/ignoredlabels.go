package volumeapi

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// questionIgnoredLabel means that a volume would not get what a mistyped label asks for, such as its replicas.
const questionIgnoredLabel api.QuestionKind = "ignored-label"

// ignoredLabels returns a warning for each label of a mount that has no effect.
func ignoredLabels(m api.VolumeMount) (warnings []string) {
	for _, problem := range api.VolumeLabelProblems(m.Labels) {
		warnings = append(warnings, fmt.Sprintf("volume %s has a label that shoal ignores: %v (correct or remove the label)", m.Source, problem))
	}
	return warnings
}

// NewIgnoredLabels returns a question for each label without effect that a service is the first to give to a volume.
// checkNewLabels covers the volumes that have a home node.
func NewIgnoredLabels(before *store.View, s *api.Service) (questions []api.Question) {
	if api.AsPreview(s.Spec.Labels[api.StackLabel]).PreviewOf != "" {
		return nil // A preview has the labels of its stack, and its data needs no protection.
	}
	for _, m := range namedMounts(s) {
		warnings := ignoredLabels(m)
		if _, isStored := before.Volumes.One(store.ByName, m.Name); isStored || len(warnings) == 0 {
			continue
		}
		var known []string
		for other := range before.Services.All() {
			for _, had := range namedMounts(other) {
				known = append(known, ignoredLabels(had)...)
			}
		}
		for _, text := range warnings {
			if !slices.Contains(known, text) {
				questions = append(questions, api.Question{Kind: questionIgnoredLabel, Subject: text, Text: text})
			}
		}
	}
	return questions
}
