package secrets_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/secrets"
)

func rollBack(w *controltest.World, name string) error {
	s, _ := w.View().Services.One(store.ByName, name)
	return serviceapi.Update(w.T.Context(), w.Control, name, serviceapi.UpdateRequest{Version: s.Version, Rollback: true})
}

func secretNames(w *controltest.World) string {
	all, err := secrets.Secrets(w.Control, filters.NewArgs(), true)
	if err != nil {
		w.T.Fatal(err)
	}
	var names []string
	for _, s := range all {
		names = append(names, s.Spec.Name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func mustCreate(w *controltest.World, kind api.Kind, name, data string) {
	w.T.Helper()
	if _, err := secrets.CreateFile(w.T.Context(), w.Control, kind, controltest.Config(name, []byte(data))); err != nil {
		w.T.Fatal(err)
	}
}

func mustReplace(w *controltest.World, name, data string) endpoint.Replacement {
	w.T.Helper()
	r, err := secrets.Replace(w.T.Context(), w.Control, api.KindSecret, name, swarm.ConfigSpec{Data: []byte(data)}, secrets.MoveAll)
	if err != nil {
		w.T.Fatal(err)
	}
	return r
}

// TestVersions checks that changing a secret updates exactly the services that use the secret, and that a
// rollback restores the old version.
func TestVersions(t *testing.T) {
	w := controltest.New(t)
	mustCreate(w, api.KindSecret, "key", "one")
	mustCreate(w, api.KindConfig, "key", "config")
	w.Consumer("web", "key", "")
	w.Consumer("api", "key", "key")
	w.Consumer("other", "", "key")
	revision := func(name string) string {
		s, _ := w.View().Services.One(store.ByName, name)
		return s.Revision
	}
	other, first := revision("other"), revision("web")

	would, err := secrets.WouldReplace(w.Control, api.KindSecret, "key", swarm.ConfigSpec{Data: []byte("two")})
	if err != nil || would.ID != "" || would.Version != 2 || !slices.Equal(would.Services, []string{"api", "web"}) || w.Uses("web") != "one" {
		t.Fatalf("before anything is done: %+v, %v", would, err)
	}
	r := mustReplace(w, "key", "two")
	if would, err := secrets.WouldReplace(w.Control, api.KindSecret, "key", swarm.ConfigSpec{Data: []byte("two")}); err != nil || would.ID != r.ID {
		t.Fatalf("nothing would be new: %+v, %v", would, err)
	}
	if r.Version != 2 || !slices.Equal(r.Services, []string{"api", "web"}) {
		t.Fatalf("%+v", r)
	}
	if w.Uses("web") != "two" || w.Uses("api") != "two" || revision("web") == first || revision("other") != other {
		t.Fatal("all users have the new version, and nobody else is touched")
	}
	if got := secretNames(w); got != "key key@1" {
		t.Fatalf("listed: %s", got)
	}
	if all, err := secrets.Secrets(w.Control, filters.NewArgs(), false); err != nil || len(all) != 1 || all[0].Spec.Name != "key" {
		t.Fatalf("clients that know no versions are shown %+v, %v", all, err)
	}
	now, err := secrets.GetSecret(w.Control, "key")
	if err != nil || now.ID != r.ID || now.Shoal == nil || now.Shoal.Version != 2 || now.Shoal.Retired {
		t.Fatalf("%+v, %v", now, err)
	}
	if again := mustReplace(w, "key", "two"); again.ID != r.ID || len(again.Services) != 0 {
		t.Fatalf("the same data is nothing new: %+v", again)
	}

	if err := rollBack(w, "web"); err != nil {
		t.Fatal(err)
	}
	if w.Uses("web") != "one" || revision("web") != first || w.Uses("api") != "two" {
		t.Fatal("a rollback brings the old secret and revision back, of this service alone")
	}
	err = secrets.Remove(t.Context(), w.Control, api.KindSecret, "key@1")
	if err == nil || err.Error() != "secret 'key@1' is in use by the following service: web" {
		t.Fatal(err)
	}
	err = secrets.Remove(t.Context(), w.Control, api.KindSecret, "key")
	if err == nil || err.Error() != "secret 'key' is in use by the following services: api, web" {
		t.Fatal(err)
	}
	if _, err := secrets.Replace(t.Context(), w.Control, api.KindSecret, "key@1", swarm.ConfigSpec{Data: []byte("x")}, secrets.MoveAll); err == nil {
		t.Fatal("an old version has no next one")
	}

	if r := mustReplace(w, "key", "three"); r.Version != 3 || len(r.Services) != 2 {
		t.Fatalf("whoever uses any version moves: %+v", r)
	}
	if _, err := secrets.CollectOnce(t.Context(), w.Control); err != nil {
		t.Fatal(err)
	}
	if got := secretNames(w); got != "key key@1 key@2" {
		t.Fatalf("revisions may go back to what is gone: %s", got)
	}
	r, err = secrets.Replace(t.Context(), w.Control, api.KindSecret, "key", swarm.ConfigSpec{Data: []byte("four"), Templating: &swarm.Driver{}}, secrets.MoveOthers)
	if err != nil || r.Version != 4 || len(r.Services) != 2 || w.Uses("web") != "four" {
		t.Fatalf("a secret of no stack leaves nobody alone: %+v, %v, %s", r, err, w.Uses("web"))
	}
	for _, name := range []string{"web", "api"} {
		if err := serviceapi.Remove(t.Context(), w.Control, name); err != nil {
			t.Fatal(err)
		}
	}
	// Delete the revisions of removed services, as the orchestrator would.
	if err := w.Store.Update(t.Context(), func(tx *store.Tx) error {
		for r := range tx.View.Revisions.All() {
			if _, ok := tx.Services.Get(r.ServiceID); !ok {
				if err := tx.Delete(api.KindRevision, r.ID); err != nil {
					return err
				}
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := secrets.CollectOnce(t.Context(), w.Control); err != nil {
		t.Fatal(err)
	}
	if got := secretNames(w); got != "key" {
		t.Fatalf("old versions that nobody can use are kept: %s", got)
	}
	if err := secrets.Remove(t.Context(), w.Control, api.KindSecret, "key"); err != nil {
		t.Fatal(err)
	}
}

// TestDeployedByDocker tests the Docker CLI changing the data of a stack's secret. Services outside the
// stack, which the stack deployment will not update, must get the new version immediately.
func TestDeployedByDocker(t *testing.T) {
	w := controltest.New(t)
	stack := map[string]string{api.StackLabel: "st"}
	id, err := secrets.CreateSecret(t.Context(), w.Control, swarm.SecretSpec{Annotations: swarm.Annotations{Name: "st_key", Labels: stack}, Data: []byte("one")})
	if err != nil {
		t.Fatal(err)
	}
	w.Consumer("st_web", "st_key", "")
	w.Consumer("elsewhere", "st_key", "")
	web, _ := w.View().Services.One(store.ByName, "st_web")
	spec := specs.Copy(web.Spec)
	spec.Labels = stack
	if err := serviceapi.Update(t.Context(), w.Control, "st_web", serviceapi.UpdateRequest{Version: web.Version, Spec: spec}); err != nil {
		t.Fatal(err)
	}
	update := func(id string, data string) error {
		s, err := secrets.GetSecret(w.Control, id)
		if err != nil {
			t.Fatal(err)
		}
		spec := s.Spec
		spec.Data = []byte(data)
		return secrets.Update(t.Context(), w.Control, api.KindSecret, id, s.Version.Index, serviceapi.SecretSpec(spec))
	}
	if err := update(id, "two"); err != nil {
		t.Fatal(err)
	}
	if w.Uses("st_web") != "one" || w.Uses("elsewhere") != "two" {
		t.Errorf("st_web uses %s, elsewhere %s", w.Uses("st_web"), w.Uses("elsewhere"))
	}
	now, err := secrets.GetSecret(w.Control, "st_key")
	if err != nil || now.ID == id || now.Shoal.Version != 2 || now.Spec.Labels[api.StackLabel] != "st" {
		t.Fatalf("%+v, %v", now, err)
	}
	old, err := secrets.GetSecret(w.Control, id)
	if err != nil || old.Spec.Name != "st_key@1" {
		t.Fatalf("the version before: %+v, %v", old, err)
	}
	if err := update(id, "three"); err == nil || err.Error() != "secret st_key@1 is an old version: specify the newest version, st_key" {
		t.Errorf("an old version: %v", err)
	}
	err = secrets.Update(t.Context(), w.Control, api.KindSecret, now.ID, now.Version.Index-1, serviceapi.SecretSpec(swarm.SecretSpec{Annotations: now.Spec.Annotations, Data: []byte("x")}))
	if !errors.Is(err, control.ErrOutOfSequence) {
		t.Errorf("from an old version of the object: %v", err)
	}
}

// TestRollbackToRemovedSecret checks that a rollback to a removed version of a secret fails with an error
// that names the secret.
func TestRollbackToRemovedSecret(t *testing.T) {
	w := controltest.New(t)
	mustCreate(w, api.KindSecret, "key", "one")
	w.Consumer("web", "key", "")
	mustReplace(w, "key", "two")
	if err := secrets.Remove(t.Context(), w.Control, api.KindSecret, "key@1"); err != nil {
		t.Fatal(err)
	}
	if err := rollBack(w, "web"); err == nil || err.Error() != "secret not found: key" {
		t.Fatal(err)
	}
}

// TestLargestUser replaces a secret of a service that has the largest spec and rollouts with long messages.
func TestLargestUser(t *testing.T) {
	w := controltest.New(t)
	mustCreate(w, api.KindSecret, "key", "one")
	s := api.Clone(w.Service(w.Consumer("web", "key", "")))
	s.Spec.Labels = map[string]string{"large": strings.Repeat("x", serviceapi.MaxSpec-1<<10)}
	failed := api.Rollout{ID: "r1", Kind: api.RolloutUpdate, Phase: api.RolloutFinished, Result: api.RolloutFailed}
	failed.Message = strings.Repeat("x", 2<<10)
	s.SetRollouts(slices.Repeat(api.Rollouts{failed}, 6))
	w.Put(s)
	if r := mustReplace(w, "key", "two"); len(r.Services) != 1 || w.Uses("web") != "two" {
		t.Fatalf("the service has not got the new version: %+v", r)
	}
}

// TestManyUsers replaces a secret that is used by more services than one transaction can update.
func TestManyUsers(t *testing.T) {
	w := controltest.New(t)
	mustCreate(w, api.KindSecret, "key", "one")
	for i := range 60 {
		w.Consumer(fmt.Sprintf("s%d", i), "key", "")
	}
	if r := mustReplace(w, "key", strings.Repeat("x", 400<<10)); len(r.Services) != 60 {
		t.Fatalf("%d services moved", len(r.Services))
	}
}

func TestSecretOfANewService(t *testing.T) {
	w := controltest.New(t)
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: "web:1", Secrets: []*swarm.SecretReference{controltest.SecretRef("a", "a", ""), controltest.SecretRef("b", "b", "")}, Configs: []*swarm.ConfigReference{controltest.ConfigRef("c", "c")},
	}
	if _, err := serviceapi.Create(t.Context(), w.Control, spec, ""); err == nil || err.Error() != "secrets not found: a, b" {
		t.Fatal(err)
	}
	spec.TaskTemplate.ContainerSpec.Secrets = nil
	if _, err := serviceapi.Create(t.Context(), w.Control, spec, ""); err == nil || err.Error() != "config not found: c" {
		t.Fatal(err)
	}
}

// TestReplacedForLimitedCallers checks that services last changed by a user with limited permissions still
// get the new data of their secrets. Access to the secret may have been granted by the administrator who
// created the service, or by a rule that only covers secrets.
func TestReplacedForLimitedCallers(t *testing.T) {
	w := controltest.New(t)
	mustCreate(w, api.KindSecret, "key", "one")
	id := w.Consumer("shop_web", "key", "")
	w.Change(id, controltest.InStack("shop"))
	if err := w.ChangeAs(w.LimitedTo("shop"), id, controltest.InStack("shop", "owner", "ann")); err != nil {
		t.Fatal(err)
	}

	if err := clusterapi.SetRole(t.Context(), w.Control, api.Role{Name: "dev", Rules: []api.Rule{
		{Verbs: []string{"*"}, Kinds: []string{"service"}, Stacks: []string{"shop"}},
		{Verbs: []string{"*"}, Kinds: []string{"secret"}, Stacks: []string{"shared"}},
	}}); err != nil {
		t.Fatal(err)
	}
	shared := controltest.Config("shared_key", []byte("one"))
	shared.Labels = map[string]string{api.StackLabel: "shared"}
	f, err := secrets.CreateFile(t.Context(), w.Control, api.KindSecret, shared)
	if err != nil {
		t.Fatal(err)
	}
	controltest.MustCreate(t, w.WithToken(api.TokenRequest{Role: "dev"}), controltest.Spec("shop_api", controltest.InStack("shop"), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: f, SecretName: "shared_key", File: &swarm.SecretReferenceFileTarget{Name: "k", Mode: 0o444}}}
	}))

	for secret, service := range map[string]string{"key": "shop_web", "shared_key": "shop_api"} {
		if r := mustReplace(w, secret, "two"); w.Uses(service) != "two" {
			t.Errorf("%s still has the old data of %s: %+v", service, secret, r)
		}
	}
}
