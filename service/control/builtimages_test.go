package control_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

const blogImage = "shoal.internal/blog/web:0123456789ab"

func TestImagesOfOtherStacks(t *testing.T) {
	w, node := worldWithImage(t)
	blogID, sharedID := strings.Repeat("b1", 32), strings.Repeat("c2", 32)
	for _, s := range []struct{ stack, name, id string }{
		{"blog", "blog_web", blogID}, {"blog", "blog_base", sharedID}, {"shop", "shop_base", sharedID}, {"Shop", "Shop_web", "d3"},
	} {
		node.replace("sha256:"+s.id, false)
		w.Create(controltest.Spec(s.name, controltest.InStack(s.stack), controltest.Image(api.BuildRepository(s.stack, s.name)+":1")))
	}
	shop := w.LimitedTo("shop")
	all := w.WithToken(api.TokenRequest{Role: access.Deploy, Stacks: []string{"shop", "blog", "Shop"}})
	for image, refused := range map[string]bool{
		blogImage:                             true,
		"shoal.internal/blog/web":             true,
		"SHOAL.internal/blog/web:1":           true,
		"docker.io/" + blogImage:              true,
		"index.docker.io/" + blogImage:        true,
		blogImage + "@sha256:" + sharedID:     true,
		blogImage + "@local+sha256:" + blogID: true,
		api.BuildRepository("Shop", "web"):    true,
		"sha256:" + blogID:                    true,
		blogID:                                true,
		"sha256:b1b1":                         true,
		"b":                                   true,
		"shoal.internal/shop/web:1":           false,
		sharedID:                              false,
		"b:latest":                            false,
		"db":                                  false,
		"example.com/" + blogImage:            false,
	} {
		if err := mayRunImage(shop, "shop", image); errdefs.IsPermissionDenied(err) != refused {
			t.Errorf("%s: %v", image, err)
		}
		if err := mayRunImage(all, "shop", image); err != nil {
			t.Errorf("%s, with rights in all these stacks: %v", image, err)
		}
	}
	if err := mayRunImage(w.LimitedTo("shop", "image:shoal.internal/blog/*"), "shop", blogImage); err != nil {
		t.Error(err)
	}
}

func TestPreviewUsesImagesOfItsRealStack(t *testing.T) {
	w, _ := worldWithImage(t)
	preview := api.PreviewStack("blog", "pr-1")
	w.Put(&api.StackPreview{Meta: api.Meta{ID: "preview"}, Stack: preview, Of: "blog"})
	if err := mayRunImage(w.LimitedTo(preview), preview, blogImage); err != nil {
		t.Error(err)
	}
	err := mayRunImage(w.LimitedTo(preview), preview, "shoal.internal/shop/web:1")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "--allow image:shoal.internal/shop/web")
}

func TestNoTaskGetsAnotherStacksImage(t *testing.T) {
	if testing.Short() {
		t.Skip("takes six seconds")
	}
	w, _ := worldWithImage(t)
	shop := w.LimitedTo("shop")
	id := controltest.MustCreate(t, shop, controltest.Spec("shop_web", controltest.InStack("shop")))
	create := func(changes ...func(*swarm.ServiceSpec)) error {
		spec := controltest.Spec("shop_new", controltest.InStack("shop"))
		for _, change := range changes {
			change(&spec)
		}
		_, err := serviceapi.Create(t.Context(), shop, spec, "")
		return err
	}
	job := func(s *swarm.ServiceSpec) { s.Mode.ReplicatedJob = &swarm.ReplicatedJob{} }
	_, runErr := serviceapi.NewRun(t.Context(), shop, id, api.RunOptions{Image: blogImage})
	for way, err := range map[string]error{
		"service":     create(controltest.Image(blogImage)),
		"job":         create(controltest.Image(blogImage), job),
		"canary":      create(controltest.Image(blogImage), canaryOf("shop_web")),
		"mount":       create(controltest.MountImage(blogImage)),
		"placeholder": create(controltest.MountImage(`{{index .Service.Labels "image"}}`)),
		"update":      w.ChangeAs(shop, id, controltest.Image(blogImage)),
		"run":         runErr,
	} {
		if !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "--allow image") {
			t.Errorf("%s: %v", way, err)
		}
	}

	// The limited caller can still restart a service with an image that an administrator has deployed.
	w.Change(id, controltest.Image(blogImage))
	if err := w.ChangeAs(shop, id, forceUpdate); err != nil {
		t.Error(err)
	}
}

// mayRunImage returns an error if a caller may not use an image for a new service in a stack.
func mayRunImage(c *control.Control, stack, image string) error {
	return c.MayReach(c.View(), &api.Service{Spec: controltest.Spec(stack+"_new", controltest.InStack(stack), controltest.Image(image))})
}
