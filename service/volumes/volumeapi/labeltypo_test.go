package volumeapi_test

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// Ignoring a mistyped label would reset the setting to its default, and remove the volume's replicas.
func TestTypoInLabelOfExistingVolumeIsRefused(t *testing.T) {
	w := newWorld(t)
	old := w.Create(controltest.Spec("db", mounts("data", "shoal.team=x", "shoal.copies=3")))
	update := func(label string) error {
		next := api.Clone(old)
		next.Spec = controltest.Spec("db", mounts("data", "shoal.team=x", label))
		return volumeapi.Declare(w.Store.Rehearse(), next, old, nil)
	}
	for _, typo := range []string{"shoal.copies=three", "shoal.copys=3"} {
		if err := update(typo); err == nil || !strings.Contains(err.Error(), "label "+typo) {
			t.Errorf("%s: %v", typo, err)
		}
	}
	if err := update("shoal.copies=2"); err != nil {
		t.Errorf("a label that was ignored before is refused now: %v", err)
	}
}

func TestIgnoredLabelOnSecondMountStaysAccepted(t *testing.T) {
	w := newWorld(t)
	spec := controltest.Spec("db", mounts("data"))
	second := controltest.Spec("db", mounts("data", "shoal.team=x")).TaskTemplate.ContainerSpec.Mounts[0]
	second.Target = "/second"
	container := spec.TaskTemplate.ContainerSpec
	container.Mounts = append(container.Mounts, second)
	old := w.Create(spec)
	if w.volume("data") == nil {
		t.Fatal("the volume has no home node, so its labels are not checked")
	}
	if err := volumeapi.Declare(w.Store.Rehearse(), api.Clone(old), old, nil); err != nil {
		t.Error(err)
	}
}

func TestIgnoredLabelIsAcceptedAfterItsServiceWasRemoved(t *testing.T) {
	w := newWorld(t)
	w.Put(&api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: "data", Declared: map[string]string{"shoal.team": "x"}})
	for label, accepted := range map[string]bool{"shoal.team=x": true, "shoal.copys=3": false} {
		s := &api.Service{Meta: api.Meta{ID: api.NewID()}, Spec: controltest.Spec("db", mounts("data", label))}
		if err := volumeapi.Declare(w.Store.Rehearse(), s, nil, nil); (err == nil) != accepted {
			t.Errorf("%s: %v", label, err)
		}
	}
}
