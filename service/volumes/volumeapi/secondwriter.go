package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// CheckWriters refuses a change that adds a writer to data that must have only one. The argument old is nil for a new
// service. A service that already has the conflict can still be updated.
func CheckWriters(v *store.View, s, old *api.Service) error {
	if why := orchestrator.CanaryConflict(v, s); why != "" && (old == nil || orchestrator.CanaryConflict(v, old) == "") {
		return refuse("%s", why)
	}
	if old == nil {
		return nil
	}
	return checkReplaced(v, s, old)
}

// checkReplaced refuses to start a service while the service that has taken over its data is active.
func checkReplaced(v *store.View, s, old *api.Service) error {
	name := s.Spec.Labels[api.ReplacedByLabel]
	if name == "" || writers.IsActive(&old.Spec) || !writers.IsActive(&s.Spec) {
		return nil
	}
	next, ok := v.Services.One(store.ByName, name)
	if !ok || !writers.IsActive(&next.Spec) || next.Spec.Labels[api.StackLabel] != s.Spec.Labels[api.StackLabel] {
		return nil
	}
	if data := writers.SharedData(&s.Spec, &next.Spec); len(data) > 0 {
		return refuse("service %s cannot start, because service %s has taken over %s: stop %[2]s first, or remove the label %[4]s",
			s.Spec.Name, name, strings.Join(data, ", "), api.ReplacedByLabel)
	}
	return nil
}

// NewSecondWriters returns a question for each second writer that a change of a service adds. The views are the states
// before and after the change.
func NewSecondWriters(before, after *store.View, s *api.Service) []api.Question {
	questions := secondWriters(after, s)
	if old, ok := before.Services.Get(s.ID); ok && len(questions) > 0 {
		for _, known := range secondWriters(before, old) {
			questions = slices.DeleteFunc(questions, func(q api.Question) bool { return q.ID() == known.ID() })
		}
	}
	return questions
}

func secondWriterWarnings(v *store.View, s *api.Service) (warnings []string) {
	for _, q := range secondWriters(v, s) {
		warnings = append(warnings, q.Text)
	}
	return warnings
}

// secondWriters finds the data of a service that one program writes in several tasks: in replicas, or in two services.
func secondWriters(v *store.View, s *api.Service) (questions []api.Question) {
	if !writers.IsActive(&s.Spec) {
		return nil
	}
	questions = writingReplicas(v, s)
	for _, sidecar := range v.AllSidecarsOf(s) { // Sidecars are scaled with their owner.
		questions = append(questions, writingReplicas(v, sidecar)...)
	}
	return append(questions, writingTwins(v, s)...)
}

func writingReplicas(v *store.View, s *api.Service) (questions []api.Question) {
	for _, m := range api.DataMounts(s, &s.Spec, 1) {
		vol, _ := v.Volumes.One(store.ByName, m.Name)
		// The replicas of a local volume without a home node usually rely on each node having its own volume.
		isShared := m.Driver && !m.Local || orchestrator.HasHome(v, s, m, vol)
		// Docker Compose has one node, so its replicas always share an external volume.
		isShared = isShared || m.Type == api.DataVolume && len(m.Labels) == 0 && api.HasComposeRules(s.Spec.Labels)
		if text := writers.Warning(&s.Spec, m, vol); text != "" && isShared {
			text = "service " + s.Spec.Name + ": " + text
			q := api.Question{Kind: api.QuestionSecondWriter, Subject: s.Spec.Name + " " + m.Name, Text: text}
			questions = append(questions, q)
		}
	}
	return questions
}

// writingTwins finds other services that run the same program on a service's data, as after a project was renamed.
func writingTwins(v *store.View, s *api.Service) (questions []api.Question) {
	mounts := orchestrator.OneWriterMounts(v, s)
	if len(mounts) == 0 || api.Job(s.Spec.Mode) {
		return nil
	}
	seen := map[string]bool{s.ID: true}
	for _, m := range mounts {
		key := m.Name
		if m.Type == api.DataHostPath {
			key = store.AnyVolume // Each stack has its own name for a host path.
		}
		for other := range v.Services.By(store.ByVolume, key) {
			if seen[other.ID] || !isTwin(&s.Spec, &other.Spec) {
				continue
			}
			data := writers.Describe(m)
			if !slices.Contains(writers.SharedData(&s.Spec, &other.Spec), data) {
				continue
			}
			seen[other.ID] = true
			names := []string{"service " + s.Spec.Name, serviceName(other, s)}
			slices.Sort(names) // Both services get the same question, so a deployment asks once.
			both := strings.Join(names, " and ")
			text := fmt.Sprintf("%s run the same program and both write to %s, which corrupts the files of a database: "+
				"stop one of them, or %s if several writers are safe", both, data, writers.HowToAllow(m))
			questions = append(questions, api.Question{Kind: api.QuestionSecondWriter, Subject: both + " " + m.Name, Text: text})
		}
	}
	return questions
}

// isTwin reports whether another service is an active copy of a server. Within a stack, variables often select the role of
// a program, so they must be equal, too.
func isTwin(spec, other *swarm.ServiceSpec) bool {
	if !writers.SameProgram(spec, other) || api.Job(other.Mode) || !writers.IsActive(other) {
		return false
	}
	return spec.Labels[api.StackLabel] != other.Labels[api.StackLabel] ||
		slices.Equal(spec.TaskTemplate.ContainerSpec.Env, other.TaskTemplate.ContainerSpec.Env)
}
