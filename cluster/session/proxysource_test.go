package session

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

var (
	featuresOf03 = []api.Feature{"underlay"}
	featuresOf04 = api.FeaturesOf(api.Version04)
)

func TestDefaultProxySource(t *testing.T) {
	for name, c := range map[string]struct {
		nodes   [][]api.Feature
		subnet  string
		private bool
	}{
		"from 0.3.0":                   {[][]api.Feature{featuresOf03}, "10.0.0.0/24", true},
		"from 0.3.0, node by node":     {[][]api.Feature{api.Features(), featuresOf03}, "10.0.0.0/24", true},
		"from 0.3.0, range in use":     {[][]api.Feature{featuresOf03}, "10.55.0.0/16", false},
		"from 0.4.0":                   {[][]api.Feature{featuresOf04}, "10.0.0.0/24", false},
		"from 0.4.0, with a lost node": {[][]api.Feature{featuresOf04, featuresOf03}, "10.0.0.0/24", false},
	} {
		s := store.New()
		err := s.Update(t.Context(), func(tx *store.Tx) error {
			network := &api.Network{Meta: api.Meta{ID: "net"}, Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix(c.subnet)}}}
			err := errors.Join(tx.Put(&api.Cluster{Meta: api.Meta{ID: "c"}}), tx.Put(network))
			for i, features := range c.nodes {
				err = errors.Join(err, tx.Put(&api.Node{Meta: api.Meta{ID: fmt.Sprint("n", i)}, Features: features}))
			}
			return err
		})
		upgradeFirstNode := func(tx *store.Tx) error {
			n, _ := tx.Nodes.Get("n0")
			n = api.Clone(n)
			n.Features = api.Features()
			return errors.Join(recordProxySource(tx), tx.Put(n))
		}
		// The second decision must not replace the first.
		if err := errors.Join(err, s.Update(t.Context(), upgradeFirstNode), s.Update(t.Context(), recordProxySource)); err != nil {
			t.Fatal(err)
		}
		if got := s.View().Cluster().HasPrivateSource(); got != c.private {
			t.Errorf("%s: private is %t", name, got)
		}
	}
}
