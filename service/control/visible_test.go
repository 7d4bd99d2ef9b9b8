package control_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// undeclared is an object kind for which no visibility rule is declared.
type undeclared struct{ api.Meta }

func (*undeclared) Kind() api.Kind { return "undeclared" }

func TestEveryKindDeclaresItsVisibility(t *testing.T) {
	shop := controltest.New(t).LimitedTo("shop")
	view, tables := reflect.TypeFor[store.View](), 0
	for field := range view.Fields() {
		get, isTable := reflect.PointerTo(field.Type).MethodByName("Get")
		if !isTable {
			continue
		}
		tables++
		object := reflect.New(get.Type.Out(0).Elem()).Interface().(api.Object)
		if _, declared := shop.Visibility(object); !declared {
			t.Errorf("callers without all rights cannot see %s: say in kindRules who can", field.Name)
		}
	}
	if tables == 0 {
		t.Error("found no tables")
	}
	if visible, _ := shop.Visibility(&undeclared{}); visible {
		t.Error("a kind is visible although nobody has declared that")
	}
}

func TestVisibleHasNoCredentials(t *testing.T) {
	w := controltest.New(t)
	for kind, name := range map[api.Kind]string{api.KindSecret: "password", api.KindConfig: "settings"} {
		spec := controltest.Config(name, []byte(name))
		spec.Labels = map[string]string{api.StackLabel: "shop"}
		if _, err := secrets.CreateFile(t.Context(), w.Control, kind, spec); err != nil {
			t.Fatal(err)
		}
	}
	internal := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: api.KindSecret}
	internal.Spec.Name, internal.Spec.Labels = "acme/account", map[string]string{api.StackLabel: "shop"}
	w.Put(internal, &api.Registry{Meta: api.Meta{ID: api.NewID()}, Host: "registry.test"})

	for who, c := range map[string]*control.Control{"deploy in shop": w.LimitedTo("shop"), "view": w.WithToken(api.TokenRequest{Role: access.View})} {
		v := c.Visible()
		if tokens, registries := slices.Collect(v.Tokens.All()), slices.Collect(v.Registries.All()); len(tokens)+len(registries) > 0 {
			t.Errorf("%s sees %d tokens and %d registries", who, len(tokens), len(registries))
		}
		if secrets := slices.Collect(v.Secrets.All()); len(secrets) != 1 || secrets[0].Spec.Name != "password" {
			t.Errorf("%s sees %d secrets, want only the stack's own", who, len(secrets))
		}
		if chunks := slices.Collect(v.Chunks.All()); len(chunks) != 1 || string(chunks[0].Data.Reveal()) != "settings" {
			t.Errorf("%s sees %d chunks, want only the config's", who, len(chunks))
		}
	}
	if chunks := slices.Collect(w.LimitedTo("blog").Visible().Chunks.All()); len(chunks) > 0 {
		t.Errorf("another stack sees %d chunks", len(chunks))
	}
}
