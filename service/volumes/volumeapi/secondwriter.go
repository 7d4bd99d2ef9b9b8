package volumeapi

import (
	"fmt"
	"slices"
	"strings"
	"time"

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

// NewSecondWriters returns a question for each piece of data that one task has written alone, and on which a change of a
// service starts a second writer. The views are the states before and after the change. If began is not zero, the change may
// belong to a deployment of Docker's client that has begun then.
func NewSecondWriters(before, after *store.View, s *api.Service, began time.Time) (questions []api.Question) {
	var asked []string
	for _, w := range secondWriters(after, s) {
		if !slices.Contains(asked, w.data) && w.isNew(before) && !w.areCreatedTogether(before, began) {
			questions = append(questions, w.question)
			asked = append(asked, w.data)
		}
	}
	return questions
}

func secondWriterWarnings(v *store.View, s *api.Service) (warnings []string) {
	var named []string
	for _, w := range secondWriters(v, s) {
		if !slices.Contains(named, w.data) && !w.differInVariables() {
			warnings = append(warnings, w.question.Text)
			named = append(named, w.data)
		}
	}
	return warnings
}

// secondWriter is data that one program writes in several tasks.
type secondWriter struct {
	data    string
	service *api.Service
	// twin is another service with the same image and command. It is nil if the tasks are replicas of the service.
	twin     *api.Service
	question api.Question
}

// isNew reports whether one task has been the program's only writer of the data up to a state.
func (w secondWriter) isNew(before *store.View) bool {
	last := lastWriters(before, w.data)
	isOwn := func(l api.LastWriter) bool {
		return l.Service == w.service.Spec.Name || w.twin != nil && l.Service == w.twin.Spec.Name
	}
	if !slices.ContainsFunc(last, func(l api.LastWriter) bool { return l.Service == w.service.Spec.Name }) && w.startsAgain(before) {
		return false
	}
	// Replicas that begin to mount the data have no history, so that of the other services decides.
	if w.twin != nil || slices.ContainsFunc(last, isOwn) {
		last = slices.DeleteFunc(last, func(l api.LastWriter) bool { return !isOwn(l) })
	}
	wasShared := slices.ContainsFunc(last, func(l api.LastWriter) bool { return !l.Alone })
	wereTwins := w.twin != nil && len(last) == 2 && last[0].HadTwin && last[1].HadTwin
	return len(last) > 0 && !wasShared && !wereTwins && !w.bothWrite(before)
}

// areCreatedTogether reports whether a new service joins a twin in its stack, and neither the twin nor the data is older than
// the deployment. Whether the twin's task has started by then is a matter of timing.
func (w secondWriter) areCreatedTogether(before *store.View, began time.Time) bool {
	stack := w.service.Spec.Labels[api.StackLabel]
	if began.IsZero() || w.twin == nil || stack == "" || w.twin.Spec.Labels[api.StackLabel] != stack {
		return false
	}
	_, exists := before.Services.Get(w.service.ID)
	vol, isStored := before.Volumes.One(store.ByName, w.data)
	return !exists && w.twin.CreatedAt.After(began) && (!isStored || vol.CreatedAt.After(began))
}

// startsAgain reports whether a service without a recorded history may have shared the data before it was stopped. A network
// share has no record, and neither has a service that was stopped before the upgrade.
func (w secondWriter) startsAgain(before *store.View) bool {
	old, exists := before.Services.One(store.ByName, w.service.Spec.Name)
	writes := func(m api.VolumeMount) bool { return m.Name == w.data && !m.ReadOnly }
	if !exists || writers.IsActive(&old.Spec) || !slices.ContainsFunc(api.DataMounts(old, &old.Spec, 1), writes) {
		return false
	}
	_, isStored := before.Volumes.One(store.ByName, w.data)
	return !isStored || w.twin == nil && writers.MostReplicas(&old.Spec) > 1
}

// bothWrite reports whether twins write the same data in a state. Docker's client updates one after the other, so their
// commands may differ for a moment.
func (w secondWriter) bothWrite(v *store.View) bool {
	if w.twin == nil {
		return false
	}
	one, hasOne := v.Services.One(store.ByName, w.service.Spec.Name)
	other, hasOther := v.Services.One(store.ByName, w.twin.Spec.Name)
	if !hasOne || !hasOther || !writers.IsActive(&one.Spec) || !writers.IsActive(&other.Spec) {
		return false
	}
	return len(writers.SharedData(&one.Spec, &other.Spec)) == len(writers.SharedData(&w.service.Spec, &w.twin.Spec))
}

// differInVariables reports whether twins of one stack have other variables, which often select the role of a program.
func (w secondWriter) differInVariables() bool {
	if w.twin == nil || w.service.Spec.Labels[api.StackLabel] != w.twin.Spec.Labels[api.StackLabel] {
		return false
	}
	return !slices.Equal(w.service.Spec.TaskTemplate.ContainerSpec.Env, w.twin.Spec.TaskTemplate.ContainerSpec.Env)
}

// lastWriters returns how services have written data. The result is empty if no task has had the data yet. The volume's
// record may lag behind the services, and a network share has no record.
func lastWriters(v *store.View, data string) []api.LastWriter {
	services := slices.Collect(v.Services.By(store.ByVolume, data))
	vol, isStored := v.Volumes.One(store.ByName, data)
	if !isStored {
		vol = &api.Volume{}
	}
	if !vol.Created && !slices.ContainsFunc(services, func(s *api.Service) bool { return hasStartedTask(v, s) }) {
		return nil
	}
	return writers.LastWriters(data, vol.LastWriters, services, v.MainOf)
}

func hasStartedTask(v *store.View, s *api.Service) bool {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.Status.State == swarm.TaskStateStarting || t.Status.State == swarm.TaskStateRunning {
			return true
		}
	}
	return false
}

// secondWriters finds the data of a service that one program writes in several tasks: in replicas, or in two services.
func secondWriters(v *store.View, s *api.Service) (found []secondWriter) {
	if !writers.IsActive(&s.Spec) {
		return nil
	}
	found = writingReplicas(v, s)
	for _, sidecar := range v.AllSidecarsOf(s) { // Sidecars are scaled with their owner.
		found = append(found, writingReplicas(v, sidecar)...)
	}
	for _, twin := range twinsOf(v, s) {
		found = append(found, writingTwins(v, s, twin)...)
	}
	return found
}

func writingReplicas(v *store.View, s *api.Service) (found []secondWriter) {
	for _, m := range api.DataMounts(s, &s.Spec, 1) {
		vol, _ := v.Volumes.One(store.ByName, m.Name)
		// The replicas of a local volume without a home node usually rely on each node having its own volume.
		isShared := m.Driver && !m.Local || orchestrator.HasHome(v, s, m, vol)
		isShared = isShared || vol != nil && vol.State == api.VolumeShared && vol.HostPath == "" // An external volume is on a share.
		// Docker Compose has one node, so its replicas always share an external volume.
		isShared = isShared || m.Type == api.DataVolume && len(m.Labels) == 0 && api.HasComposeRules(s.Spec.Labels)
		if text := writers.Warning(&s.Spec, &v.MainOf(s).Spec, m, vol); text != "" && isShared {
			text = "service " + s.Spec.Name + ": " + text
			q := api.Question{Kind: api.QuestionSecondWriter, Subject: s.Spec.Name + " " + m.Name, Text: text}
			found = append(found, secondWriter{data: m.Name, service: s, question: q})
		}
	}
	return found
}

// twinsOf returns the other active servers that run the same program as a server, and may mount its data.
func twinsOf(v *store.View, s *api.Service) (twins []*api.Service) {
	if api.Job(s.Spec.Mode) {
		return nil
	}
	for _, m := range api.DataMounts(s, &s.Spec, 1) {
		key := m.Name
		if m.Type == api.DataHostPath {
			key = store.AnyVolume // Each stack has its own name for a host path.
		}
		for other := range v.Services.By(store.ByVolume, key) {
			isTwin := other.ID != s.ID && writers.SameProgram(&s.Spec, &other.Spec) && !api.Job(other.Spec.Mode)
			if isTwin && !slices.Contains(twins, other) && writers.IsActive(&other.Spec) {
				twins = append(twins, other)
			}
		}
	}
	return twins
}

// writingTwins finds the data that twins both write, although one of them must be its only writer, as after a project
// was renamed.
func writingTwins(v *store.View, s, twin *api.Service) (found []secondWriter) {
	names := []string{"service " + s.Spec.Name, serviceName(twin, s)}
	slices.Sort(names) // Both services get the same question, so a deployment asks once.
	both := strings.Join(names, " and ")
	shared := append(writers.SharedData(&s.Spec, &twin.Spec), writers.SharedData(&twin.Spec, &s.Spec)...)
	for _, m := range append(orchestrator.OneWriterMounts(v, s), orchestrator.OneWriterMounts(v, twin)...) {
		data := writers.Describe(m)
		if !slices.Contains(shared, data) || slices.ContainsFunc(found, func(w secondWriter) bool { return w.data == m.Name }) {
			continue
		}
		text := fmt.Sprintf("%s run the same program and both write to %s, which corrupts the files of a database: "+
			"stop one of them, or %s if several writers are safe", both, data, writers.HowToAllow(m))
		q := api.Question{Kind: api.QuestionSecondWriter, Subject: both + " " + m.Name, Text: text}
		found = append(found, secondWriter{data: m.Name, service: s, twin: twin, question: q})
	}
	return found
}
