package control_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// oneImage is a fake node that returns the same image for every image name.
type oneImage struct{ api.NodeImage }

func (n *oneImage) NodeImages(context.Context, string, []string) []api.NodeImage {
	return []api.NodeImage{n.NodeImage}
}

func (*oneImage) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

func (n *oneImage) replace(id string, fromRegistry bool) {
	n.NodeImage = api.NodeImage{NodeID: "node1", ID: id, Registry: fromRegistry, Tagged: time.Now().Add(time.Hour)}
}

func mountsHostPath(s *swarm.ServiceSpec) {
	s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/srv", Target: "/srv"}}
}

func forceUpdate(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }

func worldWithImage(t *testing.T) (*controltest.World, *oneImage) {
	w, node := controltest.New(t), &oneImage{}
	w.Upgraded("node1", true)
	w.Images = node
	return w, node
}

func TestOtherImageIDChangesTheTasks(t *testing.T) {
	const built = "shoal.internal/shop/web:0123456789ab"
	type image struct {
		id       string
		registry bool
	}
	for name, c := range map[string]struct {
		name    string
		was, is image
		refused bool
	}{
		"unchanged local image":              {"web:1", image{"a", false}, image{"a", false}, false},
		"unchanged build":                    {built, image{"a", false}, image{"a", false}, false},
		"local image built again":            {"web:1", image{"a", false}, image{"b", false}, true},
		"local image replaced by a pull":     {"web:1", image{"a", false}, image{"b", true}, true},
		"pulled image replaced by a build":   {"web:1", image{"a", true}, image{"b", false}, true},
		"newer pull, which tasks do anyway":  {"web:1", image{"a", true}, image{"b", true}, false},
		"first pull":                         {"web:1", image{}, image{"a", true}, false},
		"build under a name that was unused": {built, image{}, image{"a", false}, true},
	} {
		t.Run(name, func(t *testing.T) {
			w, node := worldWithImage(t)
			node.replace(c.was.id, c.was.registry)
			id := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image(c.name), mountsHostPath)).ID
			node.replace(c.is.id, c.is.registry)
			err := w.ChangeAs(w.LimitedTo("shop"), id, forceUpdate)
			if c.refused {
				controltest.WantError(t, err, errdefs.IsPermissionDenied, "another build of image "+c.name)
				err = w.ChangeAs(w.LimitedTo("shop", "bind:/srv"), id, forceUpdate)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRollbackToOtherImageIDChangesTheTasks(t *testing.T) {
	w, node := worldWithImage(t)
	node.replace("a", false)
	id := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("web:1"), mountsHostPath)).ID
	node.replace("b", false)
	s, shop := w.Change(id, forceUpdate), w.LimitedTo("shop")
	if r, _ := w.View().Revisions.Get(s.Revision); !slices.Equal(r.Images.IDs, []string{"b"}) {
		t.Fatalf("the service runs %v", r.Images.IDs)
	}
	err := serviceapi.Update(t.Context(), shop, id, serviceapi.UpdateRequest{Version: s.Version, Rollback: true})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "--allow bind:/srv")
	_, err = serviceapi.Restore(t.Context(), shop, s, serviceapi.Restored{Spec: s.Spec, Images: api.ImageSet{IDs: []string{"a"}, Built: true}})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "--allow bind:/srv")
}

// Updating the data of a secret requires no extra privileges, so the update must not also switch a service to
// a different image.
func TestNewSecretDataWithOtherImageID(t *testing.T) {
	w, node := worldWithImage(t)
	shop := w.LimitedTo("shop")
	secret := swarm.SecretSpec{Annotations: swarm.Annotations{Name: "shop_key", Labels: map[string]string{api.StackLabel: "shop"}}, Data: []byte("one")}
	if _, err := secrets.CreateSecret(t.Context(), shop, secret); err != nil {
		t.Fatal(err)
	}
	node.replace("a", false)
	id := w.Consumer("shop_web", "shop_key", "")
	w.Change(id, controltest.InStack("shop"))
	w.Change(id, mountsHostPath)
	if err := w.ChangeAs(shop, id, controltest.InStack("shop", "requester", "token")); err != nil {
		t.Fatal(err)
	}
	if _, err := secrets.Replace(t.Context(), shop, api.KindSecret, "shop_key", swarm.ConfigSpec{Data: []byte("two")}, secrets.MoveOthers); err != nil {
		t.Fatal(err)
	}
	newest, err := secrets.GetSecret(shop, "shop_key")
	if err != nil {
		t.Fatal(err)
	}
	useNewest := func(s *swarm.ServiceSpec) {
		reference := *s.TaskTemplate.ContainerSpec.Secrets[0]
		reference.SecretID = newest.ID
		s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{&reference}
	}
	node.replace("b", false)
	controltest.WantError(t, w.ChangeAs(shop, id, useNewest), errdefs.IsPermissionDenied, "--allow bind:/srv")
	node.replace("a", false)
	if err := w.ChangeAs(shop, id, useNewest); err != nil {
		t.Error(err)
	}
}
