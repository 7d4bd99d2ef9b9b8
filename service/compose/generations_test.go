package compose

import (
	"strings"
	"testing"
)

func TestRenewedVolumeStillBelongsToItsProject(t *testing.T) {
	c := asCompose(t, webWith("volumes: [/app/modules, 'named:/named']")+"volumes: {named: }")
	m := c.box("web").Mounts[0]
	if _, ok := AnonymousVolumeOf(c.box("web").Mounts[1]); ok {
		t.Error("a named volume counts as anonymous")
	}
	v, ok := AnonymousVolumeOf(m)
	if !ok || !v.IsOwnedBy("st_web", m.Target) || v.IsOwnedBy("st_db", m.Target) || v.Source() != m.Source {
		t.Fatalf("%s is read as %+v", m.Source, v)
	}
	v.Generation = NewGeneration("deployment")
	if name := strings.Replace(v.Source(), everySlot, "2", 1); !IsSlotVolume(m.Source, name) {
		t.Errorf("%s is no volume of %s", name, m.Source)
	}
	m.Source = v.Source()
	if again, _ := AnonymousVolumeOf(m); again != v {
		t.Errorf("%s is read as %+v", m.Source, again)
	}
}
