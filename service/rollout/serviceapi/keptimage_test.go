package serviceapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// keptImageWorld has a service that an administrator has deployed from a stack file with the image acme/web:1.
type keptImageWorld struct {
	*controltest.World
	admin *control.Control
	id    string
}

func newKeptImageWorld(t *testing.T) *keptImageWorld {
	w := &keptImageWorld{World: controltest.New(t)}
	w.admin = w.WithToken(api.TokenRequest{Role: access.Admin})
	spec := controltest.Spec("shop_web", controltest.InStack("shop", api.StackImageLabel, "acme/web:1"), controltest.Image("acme/web:1"))
	w.id = controltest.MustCreate(t, w.admin, spec)
	return w
}

func (w *keptImageWorld) must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

func (w *keptImageWorld) setImage(by *control.Control, image string) {
	w.T.Helper()
	w.must(w.ChangeAs(by, w.id, controltest.Image(image)))
}

func (w *keptImageWorld) setVariable(by *control.Control) {
	w.T.Helper()
	w.must(w.ChangeAs(by, w.id, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"ID=" + api.NewID()} }))
}

func (w *keptImageWorld) rollBack(by *control.Control, to string) {
	w.T.Helper()
	w.must(serviceapi.Update(w.T.Context(), by, w.id, serviceapi.UpdateRequest{Version: w.Service(w.id).Version, Rollback: true, To: to}))
}

func (w *keptImageWorld) removeToken(of *control.Control) {
	w.T.Helper()
	w.must(clusterapi.RemoveToken(w.T.Context(), w.Control, of.Caller().Name))
}

// dropRecord stores the service without its record.
func (w *keptImageWorld) dropRecord() {
	s := api.Clone(w.Service(w.id))
	s.Requester = api.Clone(s.Requester)
	s.Requester.ImageAuthor = nil
	w.Put(s)
}

// deploy sends what a deployment sends that keeps the service's image, and gives the service a mount.
func (w *keptImageWorld) deploy(m mount.Mount, more ...func(*swarm.ServiceSpec)) error {
	s := w.Service(w.id)
	image := s.Spec.TaskTemplate.ContainerSpec.Image
	spec := controltest.Spec("shop_web", controltest.InStack("shop", api.StackImageLabel, "acme/web:1"), controltest.Image(image), mounting(m))
	for _, change := range more {
		change(&spec)
	}
	return serviceapi.Update(w.T.Context(), w.admin, w.id, serviceapi.UpdateRequest{Version: s.Version, Spec: spec})
}

// wantRefused checks whether a deployment may give the kept image a volume of another stack and a path of the node.
func (w *keptImageWorld) wantRefused(refused bool) {
	w.T.Helper()
	foreign := &mount.VolumeOptions{Labels: map[string]string{"shoal.home": "false"}}
	for _, m := range []mount.Mount{
		{Type: mount.TypeVolume, Source: "vault_data", Target: "/vault", VolumeOptions: foreign},
		{Type: mount.TypeBind, Source: "/", Target: "/host"},
	} {
		if err := w.deploy(m); refused {
			controltest.WantError(w.T, err, errdefs.IsFailedPrecondition, "would keep image")
		} else {
			w.must(err)
		}
	}
}

// Each history begins after a token for one stack has set its own image, in revision 2.
func TestKeptImageHasLimitsOfItsAuthor(t *testing.T) {
	for name, then := range map[string]func(w *keptImageWorld, token *control.Control){
		"nothing else":          func(*keptImageWorld, *control.Control) {},
		"the token was removed": (*keptImageWorld).removeToken,
		"an administrator changes a variable and a hostname": func(w *keptImageWorld, _ *control.Control) {
			w.setVariable(w.admin)
			w.must(w.ChangeAs(w.admin, w.id, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Hostname = "web" }))
		},
		"a token with more rights changes a variable": func(w *keptImageWorld, _ *control.Control) {
			w.setVariable(w.LimitedTo("shop", "bind", "volume"))
		},
		"a deployment without privileges": func(w *keptImageWorld, _ *control.Control) {
			w.must(w.deploy(mount.Mount{Type: mount.TypeTmpfs, Target: "/tmp"}))
		},
		"a digest is added": func(w *keptImageWorld, _ *control.Control) {
			w.setImage(w.admin, "other/image:1@"+controltest.DigestFor("a"))
		},
		"a rollback": func(w *keptImageWorld, _ *control.Control) {
			w.setVariable(w.admin)
			w.setImage(w.admin, "acme/web:1")
			w.rollBack(w.admin, "")
		},
		"a rollback to a revision": func(w *keptImageWorld, _ *control.Control) {
			w.setVariable(w.LimitedTo("shop", "bind", "volume"))
			w.setImage(w.admin, "acme/web:1")
			w.rollBack(w.admin, "3")
		},
		"a rollback of the stack after the service was removed": func(w *keptImageWorld, _ *control.Control) {
			w.setVariable(w.admin)
			was := w.Service(w.id)
			w.must(serviceapi.Remove(w.T.Context(), w.admin, w.id))
			var err error
			w.id, err = serviceapi.Restore(w.T.Context(), w.admin, nil, serviceapi.Restored{Spec: was.Spec, Requester: was.Requester})
			w.must(err)
		},
		"an administrator promotes the token's canary": func(w *keptImageWorld, token *control.Control) {
			w.setImage(w.admin, "acme/web:1")
			labels := controltest.InStack("shop", api.CanaryOfLabel, "shop_web", api.CanaryLabel, "0%")
			canary := controltest.MustCreate(w.T, token, controltest.Spec("shop_web-canary", labels, controltest.Image("other/image:1")))
			w.must(serviceapi.Promote(w.T.Context(), w.admin, w.id, canary))
			w.must(serviceapi.Remove(w.T.Context(), w.admin, canary))
		},
		"an administrator's webhook finds a new digest": func(w *keptImageWorld, token *control.Control) {
			w.setImage(token, "other/image:1@"+controltest.DigestFor("a"))
			w.must(serviceapi.UpdateImage(w.T.Context(), w.admin, w.Service(w.id), "other/image:1@"+controltest.DigestFor("b"), nil))
		},
		"the token returns to an administrator's image": func(w *keptImageWorld, token *control.Control) {
			w.setImage(w.admin, "acme/web:debug")
			w.setImage(w.admin, "acme/web:1")
			w.rollBack(token, "")
		},
		"the token pins the image of a token with more rights": func(w *keptImageWorld, token *control.Control) {
			w.setImage(w.LimitedTo("shop", "bind", "volume"), "other/image:2")
			w.setImage(token, "other/image:2@"+controltest.DigestFor("a"))
		},
		"the token returns to the image of a token with more rights": func(w *keptImageWorld, token *control.Control) {
			w.setImage(w.LimitedTo("shop", "bind", "volume"), "other/image:2")
			w.setImage(w.admin, "acme/web:1")
			w.rollBack(token, "")
		},
		"the token replaces an administrator's image ID": func(w *keptImageWorld, token *control.Control) {
			w.setImage(w.admin, controltest.DigestFor("a"))
			w.setImage(token, controltest.DigestFor("b"))
		},
		"no record, and the token was removed": func(w *keptImageWorld, token *control.Control) {
			w.dropRecord()
			w.removeToken(token)
		},
		"no record, and another token changes a variable": func(w *keptImageWorld, _ *control.Control) {
			w.dropRecord()
			w.setVariable(w.LimitedTo("shop", "bind", "volume"))
		},
		"no record, after an administrator has changed a variable": func(w *keptImageWorld, _ *control.Control) {
			w.setVariable(w.admin)
			w.dropRecord()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newKeptImageWorld(t)
			token := w.LimitedTo("shop")
			w.setImage(token, "other/image:1")
			then(w, token)
			w.wantRefused(true)
			w.setImage(w.admin, "acme/web:1") // The error message recommends this.
			w.wantRefused(false)
		})
	}
}

func TestKeptImageGetsWhatItsAuthorMayGive(t *testing.T) {
	for name, history := range map[string]func(w *keptImageWorld){
		"a token changes a variable of an administrator's image": func(w *keptImageWorld) {
			w.setImage(w.admin, "acme/web:fix")
			w.setVariable(w.LimitedTo("shop"))
		},
		"an administrator replaces a token's image": func(w *keptImageWorld) {
			w.setImage(w.LimitedTo("shop"), "other/image:1")
			w.setImage(w.admin, "acme/web:fix")
		},
		"an administrator rolls back a token's image": func(w *keptImageWorld) {
			w.setImage(w.admin, "acme/web:fix")
			w.setImage(w.LimitedTo("shop"), "other/image:1")
			w.rollBack(w.admin, "2")
		},
		"an administrator's token was removed": func(w *keptImageWorld) {
			other := w.WithToken(api.TokenRequest{Role: access.Admin})
			w.setImage(other, "acme/web:fix")
			w.removeToken(other)
		},
		"a token with the privileges was removed": func(w *keptImageWorld) {
			token := w.LimitedTo("shop", "bind", "volume")
			w.setImage(token, "other/image:1")
			w.removeToken(token)
		},
		"the token gets the privileges later": func(w *keptImageWorld) {
			token := w.LimitedTo("shop")
			w.setImage(token, "other/image:1")
			w.must(clusterapi.UpdateToken(w.T.Context(), w.Control, token.Caller().Name, api.TokenChange{AddAllow: []string{"bind", "volume"}}))
		},
		"no record of an administrator's image": func(w *keptImageWorld) {
			w.setImage(w.admin, "acme/web:fix")
			w.dropRecord()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newKeptImageWorld(t)
			history(w)
			w.wantRefused(false)
		})
	}
}

func TestKeptImageOfLogin(t *testing.T) {
	for role, refused := range map[string]bool{"deploy@shop": true, "admin@shop": false} {
		w := newKeptImageWorld(t)
		w.AcceptLogins("group=devs:"+role, "group=devs:admin@blog")
		w.setImage(w.LogIn("ann", map[string]any{"groups": []any{"devs"}}), "other/image:1")
		w.setVariable(w.admin)
		w.wantRefused(refused)
	}
}

// A deployment adds a digest to the image that it keeps, if the image was rebuilt on the nodes.
func TestKeptImageWithAddedDigest(t *testing.T) {
	w := newKeptImageWorld(t)
	w.setImage(w.LimitedTo("shop"), "other/image:1")
	err := w.deploy(mount.Mount{Type: mount.TypeBind, Source: "/", Target: "/host"}, controltest.Image("other/image:1@"+controltest.DigestFor("a")))
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "would keep image")
}
