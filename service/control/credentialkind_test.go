package control

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestGrantNamesTheKindOfCredential(t *testing.T) {
	for want, certificate := range map[string]bool{"token bob (role view)": false, "certificate bob (role view)": true} {
		g, err := grantOfRole(store.New().View(), &api.Token{Name: "bob", Role: "view", Certificate: certificate})
		if err != nil || g.Who != want {
			t.Errorf("got %+v, %v; want %s", g, err, want)
		}
	}
}
