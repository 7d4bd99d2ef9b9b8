package control

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestEveryKindHasRules(t *testing.T) {
	for kind := range store.Kinds() {
		r := rulesOf(kind.New())
		if r.owner == nil {
			t.Errorf("kindRules does not say who may change a %s: set owner", kind.Name)
		}
		if r.visible == nil {
			t.Errorf("kindRules does not say who can see a %s: set visible", kind.Name)
		}
		if r.notLogged == (r.logAs != nil) {
			t.Errorf("kindRules does not say whether the audit log has changes of a %s: set either logAs or notLogged", kind.Name)
		}
	}
}
