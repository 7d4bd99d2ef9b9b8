package buildapi

import (
	"reflect"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
)

func TestLimitOf(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("blog_registry", controltest.InStack("blog"), controltest.Publish(controltest.Ingress(5000, 5000))))
	w.Put(&api.StackPreview{Meta: api.Meta{ID: api.NewID()}, Stack: "shop-pr1", Of: "shop"})
	published := &api.OutboundLimit{Ports: []uint16{5000}}
	for name, tt := range map[string]struct {
		by    *control.Control
		stack string
		want  *api.BuildLimit
	}{
		"administrator": {w.Control, "shop", nil},
		"one stack":     {w.LimitedTo("shop"), "shop", &api.BuildLimit{Outbound: published, Stacks: []string{"shop"}}},
		"preview":       {w.LimitedTo("shop"), "shop-pr1", &api.BuildLimit{Outbound: published, Stacks: []string{"shop", "shop-pr1"}}},
		"host-network":  {w.LimitedTo("shop", api.PrivilegeHostNetwork), "shop", &api.BuildLimit{Stacks: []string{"shop"}}},
		"all stacks":    {w.WithToken(api.TokenRequest{Role: "deploy"}), "shop", &api.BuildLimit{Outbound: published}},
		"all images of another stack": {
			w.LimitedTo("shop", "image:shoal.internal/blog/*"), "shop",
			&api.BuildLimit{Outbound: published, Stacks: []string{"blog", "shop"}},
		},
		"one image of another stack": {
			w.LimitedTo("shop", "image:shoal.internal/blog/web"), "shop",
			&api.BuildLimit{Outbound: published, Stacks: []string{"shop"}},
		},
		"two stacks": {
			w.WithToken(api.TokenRequest{Role: "deploy", Stacks: []string{"shop", "blog"}}), "shop",
			&api.BuildLimit{Outbound: published, Stacks: []string{"blog", "shop"}},
		},
	} {
		r := &api.BuildRequest{BuildSubject: api.BuildSubject{Stack: tt.stack}, Logins: map[string]secret.Value{"localhost:5000": {}, "localhost:5001": {}}}
		if got := limitOf(tt.by, w.View(), r, "node1"); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}
