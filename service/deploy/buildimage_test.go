package deploy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/buildcontext"
	"github.com/shoal-cluster/shoal/service/compose"
)

// buildLeader is a mock leader. It responds to each build request with an image whose ID is the name of the
// requested platform.
type buildLeader struct {
	tags []string // of the builds
}

func (l *buildLeader) RoundTrip(request *http.Request) (*http.Response, error) {
	var r api.BuildRequest
	_, payload, err := api.ReadFrame(request.Body)
	if err := errors.Join(err, json.Unmarshal(payload, &r)); err != nil {
		return nil, err
	}
	go func() { _, _ = io.Copy(io.Discard, request.Body) }() // The goroutine exits when the client closes the request body.
	result := api.BuildResult{ID: r.Platform}
	if r.NewTag {
		r.Tag = "chosen"
	}
	result.Tag, result.Receipt = r.Tag, api.BuildReceipt{Platform: r.Platform, ID: result.ID, Signature: "signed"}
	l.tags = append(l.tags, r.Tag)
	var answer bytes.Buffer
	err = api.WriteFrameJSON(&answer, api.FrameResult, result)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(&answer)}, err
}

func specWithBuild(image string) *swarm.ServiceSpec {
	spec := &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}, Placement: &swarm.Placement{}}}
	spec.Labels = map[string]string{}
	setBuilt(spec, image, "earlier", nil)
	return spec
}

func TestImageAfterBuild(t *testing.T) {
	const receipts = " linux/amd64,linux/amd64,signed linux/arm64,linux/arm64,signed"
	platforms := []string{"linux/amd64", "linux/arm64"}
	for name, c := range map[string]struct {
		present []string // The IDs of the images that the service currently runs.
		// The expected image tag and build label.
		tag, label string
	}{
		"other images":                 {present: []string{"other"}, tag: "chosen", label: "hash chosen" + receipts},
		"the same images":              {present: platforms, tag: "present", label: "hash present" + receipts},
		"the same images and one more": {present: append([]string{"other"}, platforms...), tag: "chosen", label: "hash chosen" + receipts},
	} {
		t.Run(name, func(t *testing.T) {
			files, err := buildcontext.Read(t.Context(), t.TempDir(), "")
			if err != nil {
				t.Fatal(err)
			}
			leader := &buildLeader{}
			d := &imageBuilder{deployment: &deployment{cluster: client.New(placeholderURL, leader)}}
			b := &imageBuild{
				Build: &compose.Build{}, subject: api.BuildSubject{Stack: "shop", Service: "shop_web"}, files: files, inputs: "hash",
				spec: specWithBuild(""), had: specWithBuild("shoal.internal/shop/web:present"), plan: api.BuildPlan{Platforms: platforms, IDs: c.present},
			}
			if err := d.buildImage(t.Context(), b); err != nil {
				t.Fatal(err)
			}
			if len(leader.tags) != 2 || leader.tags[0] != leader.tags[1] {
				t.Fatalf("the platforms have the tags %q", leader.tags)
			}
			want := "shoal.internal/shop/web:" + c.tag
			if image, label := b.spec.TaskTemplate.ContainerSpec.Image, b.spec.Labels[api.BuildInputsLabel]; image != want || label != c.label {
				t.Errorf("got %s with %q, want %s with %q", image, label, want, c.label)
			}
		})
	}
}

func TestOnlyProvenBuildIsReused(t *testing.T) {
	b := &imageBuild{Build: &compose.Build{}, inputs: "earlier", had: specWithBuild("shoal.internal/shop/web:present")}
	for proven, want := range map[string]bool{"earlier": true, "other": false, "": false} {
		b.plan = api.BuildPlan{Held: true, Inputs: proven}
		if b.current() != want {
			t.Errorf("with proof for %q, reuse must be %v", proven, want)
		}
	}
}

func TestPlanOfAnotherImageDoesNotCount(t *testing.T) {
	spec := specWithBuild("shoal.internal/shop/web:first")
	if runsPlannedBuild(spec, api.BuildPlan{Image: "shoal.internal/shop/web:second"}) {
		t.Error("the service would keep an image that the leader has said nothing about")
	}
}

func TestPlanShowsNoReceipts(t *testing.T) {
	was, is := specWithBuild(""), specWithBuild("")
	was.Labels[api.BuildInputsLabel] = "hash tag linux/amd64,id,signed"
	if got := fmt.Sprint(compose.Differences(*was, *is)); got != "[~ Labels.com.shoal.build.inputs: hash > earlier]" {
		t.Errorf("got %s", got)
	}
}
