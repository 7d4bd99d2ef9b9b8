package volumeapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// dataRisk is a change of a mount that may leave a service without its data. That depends on what the nodes have.
type dataRisk interface {
	// inspectNames returns the volumes and host paths that the nodes must be asked about.
	inspectNames() []string
	// question returns false if the answers of the nodes show that there is no risk.
	question(*store.View, api.VolumeAnswers) (api.Question, bool)
}

// ReplacedData returns, for each change of a dry run, the questions about data that a service would start without. before
// is the state without the changes. Nodes are asked only if there is a risk.
func ReplacedData(ctx context.Context, c *control.Control, before *store.View, changes []orchestrator.PlannedChange) [][]api.Question {
	found := make([][]dataRisk, len(changes))
	visible := c.Sees(before)
	var allAdded []storage
	for _, change := range changes {
		allAdded = append(allAdded, addedStorage(change)...)
	}
	var names []string
	for i, change := range changes {
		found[i] = dataRisks(visible, change, changes, allAdded)
		for _, r := range found[i] {
			names = append(names, r.inspectNames()...)
		}
	}
	questions := make([][]api.Question, len(changes))
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
	if len(names) == 0 {
		return questions
	}
	ctx, cancel := context.WithTimeout(ctx, dryRunTimeout)
	defer cancel()
	answers := c.Volumes.InspectVolumes(ctx, names, false)
	for i := range changes {
		for _, r := range found[i] {
			if q, applies := r.question(before, answers); applies {
				questions[i] = append(questions[i], q)
			}
		}
	}
	return questions
}

// MayReplaceData reports whether the update of a service can cause a question of ReplacedData, other than by removing a
// mount. A user who only removes a mount has named the effect.
func MayReplaceData(change orchestrator.PlannedChange) bool {
	return len(addedStorage(change)) > 0 || change.Old.Spec.Labels[api.NoHomeLabel] != change.Next.Spec.Labels[api.NoHomeLabel]
}

func dataRisks(v *store.View, change orchestrator.PlannedChange, all []orchestrator.PlannedChange, allAdded []storage) (risks []dataRisk) {
	if change.Next == nil {
		return nil
	}
	had, mounts := storageOf(change.Old), storageOf(change.Next)
	for _, next := range mounts {
		if next.isExternal && !slices.ContainsFunc(had, next.isSame) {
			risks = append(risks, newExternal{next})
		}
	}
	for _, r := range findMissingData(v, change, allAdded) {
		if !r.isDropped(change, all) {
			risks = append(risks, r)
		}
	}
	for _, old := range had {
		getsHome := func(next storage) bool { return next.isSameMount(old) && next.keepsData }
		if api.HasNoHome(change.Old.Spec.Labels, old.target) && !api.Global(change.Old.Spec.Mode) && slices.ContainsFunc(mounts, getsHome) {
			risks = append(risks, returnsHome{old})
		}
	}
	return risks
}

// newExternal is a new mount of an external volume. A node creates a missing volume, which hides a misspelled name.
type newExternal struct{ storage }

func (s newExternal) question(v *store.View, answers api.VolumeAnswers) (api.Question, bool) {
	exists := s.home(v) != ""
	for _, facts := range answers.Of(s.name) {
		exists = exists || facts.Exists
	}
	text := fmt.Sprintf(`the external volume %s was not found on any node, so it would start empty: if it should have data, `+
		`compare its name with "docker volume ls" on the node that has the data. Otherwise remove "external: true", `+
		`or run "docker volume create %[1]s" on a node`, s.name)
	return api.Question{Kind: api.QuestionReplaceData, Subject: s.name, Text: text}, !exists && len(answers) > 0
}

// returnsHome is a mount that api.NoHomeLabel no longer lists.
type returnsHome struct{ storage }

func (s returnsHome) question(v *store.View, answers api.VolumeAnswers) (api.Question, bool) {
	home, nodes := s.home(v), s.nodesOfTasks(v)
	i := slices.IndexFunc(nodes, func(id string) bool { return id != home && s.mayHaveDataOn(id, answers) })
	if home == "" || i < 0 {
		return api.Question{}, false
	}
	text := fmt.Sprintf(`without the label %s for %s, service %s would use %s on node %s, and not what it has written on node %s: `+
		`to use that data instead, run "shoal volume update --home %[6]s %s"`,
		api.NoHomeLabel, s.target, s.service, s.text, control.NodeName(v, home), control.NodeName(v, nodes[i]), s.name)
	return api.Question{Kind: api.QuestionReplaceData, Subject: s.service + ":" + s.target, Text: text}, true
}
