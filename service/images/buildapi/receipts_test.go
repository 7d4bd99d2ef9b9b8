package buildapi_test

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
)

// built is the result of building the service shop_web for both platforms of the test cluster.
type built struct {
	image  string
	record api.BuildRecord
}

func buildBoth(t *testing.T, c *control.Control, dockerfile string) (b built) {
	t.Helper()
	r := request("shop")
	r.Dockerfile, r.NewTag = dockerfile, true
	b.record.Inputs = api.BuildInputs(r.BuildOptions, nil, nil)
	for _, r.Platform = range []string{"linux/amd64", "linux/arm64"} {
		image, result := build(t, c, r)
		r.Tag, r.NewTag = result.Tag, false
		b.image, b.record.Tag = image, result.Tag
		b.record.Receipts = append(b.record.Receipts, result.Receipt)
	}
	return b
}

// deploy makes a service spec use the built image and its build record.
func (b built) deploy(s *swarm.ServiceSpec) {
	controltest.InStack("shop", api.BuildInputsLabel, b.record.String())(s)
	controltest.Image(b.image)(s)
}

func planOfShop(t *testing.T, c *control.Control) api.BuildPlan {
	t.Helper()
	plan, err := buildapi.Plan(t.Context(), c, api.BuildQuestion{BuildSubject: request("shop").BuildSubject})
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func TestReceiptsProveTheInputs(t *testing.T) {
	w, _ := clusterWithEngines(t)
	shop := w.LimitedTo("shop")
	b := buildBoth(t, shop, "real")
	b.record.Inputs += "+" + b.record.Tag
	w.Create(controltest.Spec("shop_web", b.deploy))
	plan := planOfShop(t, shop)
	if !plan.Held || plan.Inputs != b.record.Hash() || plan.Image != b.image || !slices.Equal(plan.Receipts, b.record.Receipts) {
		t.Errorf("the plan is %+v for the build %+v", plan, b)
	}
	controltest.WithRoot(t, w.Control)
	if plan := planOfShop(t, w.Control); plan.Held || plan.Inputs != "" {
		t.Errorf("receipts count with another key: %+v", plan)
	}
}

func TestReceiptsFollowARename(t *testing.T) {
	w, _ := clusterWithEngines(t)
	shop := w.LimitedTo("shop")
	ask := func(stack, service, former string) (api.BuildPlan, error) {
		q := api.BuildQuestion{BuildSubject: api.BuildSubject{Stack: stack, Service: service}, FormerService: former}
		return buildapi.Plan(t.Context(), w.LimitedTo(stack), q)
	}
	b := buildBoth(t, shop, "real")
	w.Create(controltest.Spec("shop_web", b.deploy))
	w.Create(controltest.Spec("shop_copy", b.deploy))
	if plan, err := ask("shop", "shop_site", "shop_copy"); err != nil || len(plan.Receipts) > 0 {
		t.Errorf("a copied label gives the plan %+v: %v", plan, err)
	}
	if plan, err := ask("blog", "blog_site", "shop_web"); err == nil || plan.Image != "" {
		t.Errorf("another stack gets the plan %+v: %v", plan, err)
	}

	plan, err := ask("shop", "shop_site", "shop_web")
	if err != nil {
		t.Fatal(err)
	}
	b.record.Receipts = plan.Receipts
	w.Create(controltest.Spec("shop_site", b.deploy))
	if plan, err := ask("shop", "shop_site", ""); err != nil || !plan.Held || plan.Inputs != b.record.Hash() {
		t.Errorf("the renamed service has the plan %+v: %v", plan, err)
	}
}

func TestLabelDoesNotDecideReuse(t *testing.T) {
	for name, forge := range map[string]func(own *built, genuine built){
		"the whole label":       func(own *built, genuine built) { own.record = genuine.record },
		"only the hash":         func(own *built, genuine built) { own.record = api.BuildRecord{Inputs: genuine.record.Inputs} },
		"hash and own receipts": func(own *built, genuine built) { own.record.Inputs = genuine.record.Inputs },
		"all receipts": func(own *built, genuine built) {
			own.record.Inputs = genuine.record.Inputs
			own.record.Receipts = append(own.record.Receipts, genuine.record.Receipts...)
		},
		"signatures for other IDs": func(own *built, genuine built) {
			own.record.Inputs = genuine.record.Inputs
			for i, receipt := range genuine.record.Receipts {
				own.record.Receipts[i].Signature = receipt.Signature
			}
		},
		"no hash and no signatures": func(own *built, _ built) {
			own.record.Inputs = ""
			for i := range own.record.Receipts {
				own.record.Receipts[i].Signature = ""
			}
		},
		"a digest after the name": func(own *built, genuine built) {
			*own = genuine
			own.image += "@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := clusterWithEngines(t)
			shop := w.LimitedTo("shop")
			genuine, own := buildBoth(t, w.Control, "real"), buildBoth(t, shop, "own")
			id := w.Create(controltest.Spec("shop_web", genuine.deploy)).ID
			forge(&own, genuine)
			if err := w.ChangeAs(shop, id, own.deploy); err != nil {
				t.Fatal(err)
			}
			if plan := planOfShop(t, w.Control); plan.Held || plan.Inputs != "" {
				t.Errorf("the image would be reused: %+v", plan)
			}
		})
	}
}

func TestReuseWithoutProof(t *testing.T) {
	w, e := clusterWithEngines(t)
	e.omitsInputs = true
	w.Create(controltest.Spec("shop_web", buildBoth(t, w.Control, "real").deploy))
	if plan := planOfShop(t, w.Control); plan.Held || !plan.SameImages([]string{"real@linux/arm64", "real@linux/amd64"}) {
		t.Errorf("only another build may keep the image: %+v", plan)
	}
}

// A service keeps its image name if a build from different files produces the same image IDs.
func TestReceiptsCountForAnEarlierName(t *testing.T) {
	w, _ := clusterWithEngines(t)
	shop := w.LimitedTo("shop")
	first, second := buildBoth(t, shop, "real"), buildBoth(t, shop, "real")
	second.image, second.record.Tag = first.image, first.record.Tag
	first.record.Receipts = nil
	before := w.Create(controltest.Spec("shop_web", first.deploy))
	if after := w.Change(before.ID, second.deploy); after.Revision != before.Revision || !planOfShop(t, shop).Held {
		t.Errorf("revision %s became %s, and the plan is %+v", before.Revision, after.Revision, planOfShop(t, shop))
	}
}

func TestServiceWithOneMoreImageIsNotKept(t *testing.T) {
	plan := api.BuildPlan{IDs: []string{"built", "other"}}
	if plan.SameImages([]string{"built"}) || (&api.BuildPlan{}).SameImages(nil) {
		t.Error("a service keeps an image that the build did not give")
	}
}

func TestDeploymentGetsOnlyTheImagesThatItBuilt(t *testing.T) {
	w, e := clusterWithEngines(t)
	id := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"))).ID
	b := buildBoth(t, w.Control, "real")
	e.images = append(e.images, engineImage{node: "manager", name: b.image, id: "other", platform: "linux/amd64/v2"})
	controltest.WantError(t, w.ChangeAs(w.Control, id, b.deploy), errdefs.IsFailedPrecondition, "has the ID other on a node")

	// A build record does not constrain an image other than the one that it describes.
	next := buildBoth(t, w.Control, "next")
	next.record = b.record
	w.Change(id, next.deploy)
}
