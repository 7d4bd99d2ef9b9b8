package serviceapi_test

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// This file derives valid changes of a spec from the declarations of all settings, so that the tests of workloads cover
// a new setting without being changed.

// edit changes one setting of a spec, and adds whatever that setting requires.
type edit struct {
	name    string
	isOfJob bool
	apply   func(*swarm.ServiceSpec)
}

func (e edit) GoString() string { return e.name }

// newWorkloadWorld returns a cluster that has everything that a setting can refer to.
func newWorkloadWorld(t *testing.T) *controltest.World {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	cluster := api.Clone(w.View().Cluster())
	cluster.Spec.Labels = map[string]string{"shoal.allow-privileged": "true"}
	w.Put(cluster)
	w.CreateNetwork(controltest.Overlay("front"))
	w.CreateNetwork(controltest.Overlay("back"))
	w.Put(&api.File{Meta: api.Meta{ID: "id-other"}, Of: api.KindConfig, Spec: controltest.Config("other", nil), Number: 1})
	w.Create(controltest.Spec("other", withLabels(api.IPCLabel, "shareable")))
	return w
}

// editedSpec returns the spec of the service under test, with edits applied.
func editedSpec(isJob bool, edits ...edit) swarm.ServiceSpec {
	spec := controltest.Spec("web", controltest.Image("app:1.4.0"), memory(64<<20))
	spec.Labels = map[string]string{}
	if isJob {
		spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
	}
	for _, e := range edits {
		e.apply(&spec)
	}
	return spec
}

func isValidSpec(t *testing.T, spec swarm.ServiceSpec) bool {
	w := newWorkloadWorld(t)
	spec = specs.Copy(spec)
	_, err := serviceapi.Create(t.Context(), w.Control, spec, "")
	return err == nil
}

// declaredLabels maps each label that shoal interprets to the description of its values.
func declaredLabels() map[string]string {
	labels := map[string]string{}
	for _, s := range api.KnownSettings {
		labels[s.Label] = s.Value
	}
	for _, s := range route.Settings() {
		labels[s.Label] = s.Value
	}
	return labels
}

// candidateValues returns the values that a description names, followed by values for descriptions without an example.
func candidateValues(description string) []string {
	_, example, _ := strings.Cut(description, "such as ")
	example, _, _ = strings.Cut(example, " or ")
	values := []string{strings.TrimSuffix(example, ","), "other"}
	for word := range strings.FieldsSeq(description) {
		values = append(values, strings.TrimSuffix(word, ","))
	}
	values = append(values, `[{"Source":"./conf","Target":"/conf"}]`, "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")
	return slices.DeleteFunc(values, func(value string) bool { return value == "" })
}

// labelEdits returns an edit for each declared label. A label that is refused alone is tried together with each other edit.
func labelEdits(t *testing.T) []edit {
	edits := []edit{
		{name: "nothing", apply: func(*swarm.ServiceSpec) {}},
		{name: "a job", isOfJob: true, apply: func(*swarm.ServiceSpec) {}},
		{name: "a port", apply: controltest.Publish(controltest.Ingress(80, 8080))},
		{name: "a port in host mode", apply: controltest.Publish(controltest.Host(80, 8081))},
		{name: "scaling to zero", apply: func(s *swarm.ServiceSpec) {
			controltest.Publish(controltest.Ingress(80, 8080))(s)
			s.Labels[api.AutoscaleLabel] = "0-3"
		}},
		{name: "a network", apply: controltest.OnNetworks("front")},
		{name: "two networks", apply: controltest.OnNetworks("back", "front")},
		{name: "a route and a config", apply: func(s *swarm.ServiceSpec) {
			s.Labels[api.HTTPLabel] = "web.test"
			s.TaskTemplate.ContainerSpec.Configs = []*swarm.ConfigReference{controltest.ConfigRef("other", "/page.html")}
		}},
	}
	missing := declaredLabels()
	for tried := 0; tried < len(edits); tried++ {
		for _, label := range slices.Sorted(maps.Keys(missing)) {
			if e, ok := labelEdit(t, edits[tried], label, missing[label]); ok {
				edits = append(edits, e)
				delete(missing, label)
			}
		}
	}
	if len(missing) > 0 {
		t.Fatalf("no valid value was found for these labels; add an example to their declarations: %q", missing)
	}
	return edits
}

func labelEdit(t *testing.T, required edit, label, description string) (edit, bool) {
	for _, value := range candidateValues(description) {
		if _, err := api.ReadSettings(map[string]string{label: value}); err != nil {
			continue
		}
		e := edit{name: label + "=" + value, isOfJob: required.isOfJob, apply: func(s *swarm.ServiceSpec) {
			required.apply(s)
			s.Labels[label] = value
		}}
		if isValidSpec(t, editedSpec(e.isOfJob, e)) {
			return e, true
		}
	}
	return edit{}, false
}

// fieldEdits returns an edit for each declared field below path. Many of them give a value that the API refuses.
func fieldEdits(fields api.Fields, path ...string) (edits []edit) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		at := append(slices.Clone(path), name)
		if nested := fields[name].Fields; len(nested) > 0 {
			edits = append(edits, fieldEdits(nested, at...)...)
			continue
		}
		edits = append(edits, edit{name: strings.Join(at, "."), apply: func(s *swarm.ServiceSpec) {
			controltest.SetField(reflect.ValueOf(s).Elem(), at)
		}})
	}
	return edits
}
