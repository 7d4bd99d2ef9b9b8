package admission_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// login returns an X-Registry-Auth header value. Docker clients send the server name as it appears in their
// config file.
func login(t *testing.T, user, server string) string {
	t.Helper()
	auth, err := registry.EncodeAuthConfig(registry.AuthConfig{Username: user, Password: "p", ServerAddress: server})
	if err != nil {
		t.Fatal(err)
	}
	return auth
}

func wantAuths(w *controltest.World, what, id, present string, all map[string]string) {
	w.T.Helper()
	if s := w.Service(id); s.RegistryAuth.Reveal() != present || !maps.Equal(s.RegistryAuths, secret.MapValues(all, secret.New)) {
		w.T.Errorf("%s: credentials %q, all %v; want %q, %v", what, s.RegistryAuth, s.RegistryAuths, present, all)
	}
}

// TestLoginsStayWithTheirRegistry checks that updating a service to an image in another registry does not
// send the stored credentials to that registry, and that the credentials are used again after a rollback.
func TestLoginsStayWithTheirRegistry(t *testing.T) {
	w := controltest.New(t)
	const private, other, third = "private.example.com", "evil.example.net", "third.example.org"
	auth := login(t, "ann", "")
	id, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("blog_priv", controltest.InStack("blog"), controltest.Image(private+"/web")), auth)
	if err != nil {
		t.Fatal(err)
	}
	wantAuths(w, "new", id, auth, map[string]string{private: auth})

	s, blog := w.Service(id), w.LimitedTo("blog")
	next := specs.Copy(s.Spec)
	next.TaskTemplate.ContainerSpec.Image = other + "/web"
	if err := serviceapi.Update(t.Context(), blog, id, serviceapi.UpdateRequest{Version: s.Version, Spec: next}); err != nil {
		t.Fatal(err)
	}
	wantAuths(w, "another registry", id, "", map[string]string{private: auth})
	w.Change(id, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) })
	wantAuths(w, "stopped, which keeps the target of a rollback", id, "", map[string]string{private: auth})

	if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	wantAuths(w, "rolled back", id, auth, map[string]string{private: auth})

	w.Change(id, controltest.Image(other+"/web"))
	w.Change(id, controltest.Image(third+"/web"))
	wantAuths(w, "two registries later", id, "", nil)
}

// TestLoginNamesItsServer checks that registry credentials are stored for the server that they name. Clients
// send the credentials for the image in their spec, but in a rollback the service gets a different image.
func TestLoginNamesItsServer(t *testing.T) {
	w := controltest.New(t)
	hub, private := login(t, "ann", "https://index.docker.io/v1/"), login(t, "bob", "https://private.example.com/v2/")
	id, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Image("acme/web:1")), hub)
	if err != nil {
		t.Fatal(err)
	}
	s := w.Service(id)
	next := specs.Copy(s.Spec)
	next.TaskTemplate.ContainerSpec.Image = "private.example.com/web"
	if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: s.Version, Spec: next, RegistryAuth: private}); err != nil {
		t.Fatal(err)
	}
	both := map[string]string{"docker.io": hub, "private.example.com": private}
	wantAuths(w, "each has its own", id, private, both)
	entries, newest := controltest.Audited(t, w.Control, 0)
	if last := entries[len(entries)-1]; !strings.HasSuffix(last, "registry credentials") {
		t.Errorf("the audit log does not have the new credentials: %s", last)
	}
	w.Change(id, controltest.Image("third.example.org/web"))
	if entries, _ = controltest.Audited(t, w.Control, newest); len(entries) != 1 || strings.Contains(entries[0], "credentials") {
		t.Errorf("the audit log has %q, and nobody sent credentials", entries)
	}
	w.Change(id, controltest.Image("private.example.com/web"))
	if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Spec: s.Spec, RegistryAuth: hub}); err != nil {
		t.Fatal(err)
	}
	if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Spec: next}); err != nil {
		t.Fatal(err)
	}
	wantAuths(w, "there and back", id, private, both)

	newer := login(t, "eve", "private.example.com")
	if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Rollback: true, RegistryAuth: newer}); err != nil {
		t.Fatal(err)
	}
	wantAuths(w, "a rollback with the login of the image that it replaces", id, hub, map[string]string{"docker.io": hub, "private.example.com": newer})

	for _, server := range []string{"", "https://index.example.org", "::"} {
		unknown := login(t, "ann", server)
		id, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web"+api.NewID(), controltest.Image("private.example.com/web")), unknown)
		if err != nil {
			t.Fatal(err)
		}
		wantAuths(w, "server "+server, id, unknown, map[string]string{"private.example.com": unknown})
	}
}

// TestLoginsOfMountedImages checks credentials for mounted images, which may come from a different registry
// than the container's image.
func TestLoginsOfMountedImages(t *testing.T) {
	w := controltest.New(t)
	auth := login(t, "ann", "tools.example.com")
	id, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Image("private.example.com/web"), controltest.MountImage("tools.example.com/x")), auth)
	if err != nil {
		t.Fatal(err)
	}
	wantAuths(w, "for the mounted image", id, "", map[string]string{"tools.example.com": auth})
}

// TestLoginsOfEarlierReleases checks services stored by earlier shoal releases, which kept only one set of
// registry credentials, for the image in the spec.
func TestLoginsOfEarlierReleases(t *testing.T) {
	w := controltest.New(t)
	const auth = "eyJ1c2VybmFtZSI6ImFubiJ9"
	s := api.Clone(w.Create(controltest.Spec("web", controltest.Image("private.example.com/web"))))
	s.RegistryAuth, s.RegistryAuths = secret.New(auth), nil
	w.Put(s)
	w.Migrate()
	w.Change(s.ID, controltest.Image("other.example.net/web"))
	wantAuths(w, "another registry", s.ID, "", map[string]string{"private.example.com": auth})
	if err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: w.Service(s.ID).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	wantAuths(w, "rolled back", s.ID, auth, map[string]string{"private.example.com": auth})
}

// TestLoginsOfNewVersions checks that a canary uses the registry credentials of its stable service, and that
// the service gets the canary's credentials on promotion. Credentials are only ever used for their own
// registry.
func TestLoginsOfNewVersions(t *testing.T) {
	w := controltest.New(t)
	old, newer := login(t, "ann", ""), login(t, "bob", "")
	stable, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Image("private.example.com/web")), old)
	if err != nil {
		t.Fatal(err)
	}
	beside := func(name, from, auth string) string {
		id, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec(name, controltest.Image(from), func(s *swarm.ServiceSpec) {
			s.Labels = map[string]string{api.CanaryOfLabel: "web", api.CanaryLabel: "10%"}
		}), auth)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	wantAuths(w, "same registry", beside("web-a", "private.example.com/web:2", ""), old, map[string]string{"private.example.com": old})
	wantAuths(w, "another registry", beside("web-b", "other.example.net/web", ""), "", nil)
	beside("web-c", "new.example.org/web", newer)
	w.Change(stable, controltest.Image("new.example.org/web"))
	wantAuths(w, "promoted", stable, newer, map[string]string{"private.example.com": old, "new.example.org": newer})
}
