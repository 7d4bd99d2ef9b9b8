package engine

import (
	"io"
	"maps"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/task/builder"
)

// build builds an image with the product's executor, under a new tag.
func (h *imageHost) build(request api.BuildRequest, files map[string]string) (id string, err error) {
	request.BuildSubject = api.BuildSubject{Stack: "shop", Service: "shop_web"}
	request.Tag = api.NewBuildTag()
	request.Platform = "linux/" + runtime.GOARCH
	return h.executor.Builds.Build(h.t.Context(), builder.Job{BuildRequest: &request, Files: builder.Texts(files, time.Now())}, io.Discard)
}

func buildRequestFor(dockerfile string) api.BuildRequest {
	return api.BuildRequest{BuildOptions: api.BuildOptions{Dockerfile: dockerfile}}
}

func TestBuildInterpretsTheDockerfile(t *testing.T) {
	r := newImageRegistry(t)
	r.Push("base:1", outside.ImageSpec{App: "kind=web", Labels: map[string]string{"inherited": "yes"}, Ports: []int{80}})
	request := buildRequestFor(`ARG VERSION=1
FROM scratch AS assets
COPY *.css /css/
FROM ` + r.Host() + `/base:${VERSION} AS app
ARG READY=1s
ENV DIR=/data
LABEL sim.app="kind=db,ready=$READY"
WORKDIR /srv
COPY --from=assets /css static
COPY page .
VOLUME $DIR
EXPOSE 53/udp 8080
HEALTHCHECK --interval=2s --retries=4 CMD check it
RUN true
FROM app AS broken
RUN false
`)
	request.Args = map[string]string{"READY": "3s"}
	request.Labels = map[string]string{"given": "yes"}
	request.Target = "app"
	// The executor rewrites the Dockerfile of a limited caller.
	for _, limit := range []*api.BuildLimit{nil, {Outbound: &api.OutboundLimit{Registries: []string{r.Host()}}}} {
		h := newImageHost(t, "h1")
		request.Limit = limit
		id, err := h.build(request, map[string]string{"a.css": "a", "page": "one", "other": ""})
		h.must(err)
		img := h.image(id)
		want := imageDefaults{
			Labels:       map[string]string{"sim.app": "kind=db,ready=3s", "inherited": "yes", "given": "yes"},
			Env:          []string{"DIR=/data"},
			Cmd:          []string{"/app"},
			Volumes:      map[string]struct{}{"/data": {}},
			ExposedPorts: map[string]struct{}{"53/udp": {}, "80/tcp": {}, "8080/tcp": {}},
			Healthcheck:  &container.HealthConfig{Test: []string{"CMD-SHELL", "check it"}, Interval: 2 * time.Second, Retries: 4},
		}
		if diff := cmp.Diff(want, img.defaults()); diff != "" {
			t.Errorf("with limit %v: %s", limit, diff)
		}
		files, err := (&imageBuild{store: h.store}).filesOf(t.Context(), id)
		h.must(err)
		if got := slices.Sorted(maps.Keys(files)); !slices.Equal(got, []string{".run", "app", "base", "srv/page", "srv/static/a.css"}) {
			t.Errorf("with limit %v, the image has the files %v", limit, got)
		}
	}
}

func TestBuildID(t *testing.T) {
	h, other := newImageHost(t, "h1"), newImageHost(t, "h2")
	request := buildRequestFor("FROM scratch\nCOPY page /\n")
	idOn := func(h *imageHost, page, unused string) string {
		id, err := h.build(request, map[string]string{"page": page, "unused": unused})
		h.must(err)
		return id
	}
	first := idOn(h, "one", "")
	if idOn(h, "two", "") == first {
		t.Error("the ID does not depend on a copied file")
	}
	if idOn(h, "one", "changed") != first {
		t.Error("the cache was not used, although the copied file is the same")
	}
	if idOn(other, "one", "") == first {
		t.Error("another engine has built the same ID")
	}
	request.NoCache = true
	if idOn(h, "one", "") == first {
		t.Error("a build without the cache has the same ID")
	}
}

func TestBuildFails(t *testing.T) {
	h := newImageHost(t, "h1")
	for dockerfile, want := range map[string]string{
		"FROM scratch\nRUN false":                  "returned a non-zero code: 1",
		"FROM scratch\nARG CODE=3\nRUN exit $CODE": "returned a non-zero code: 3",
		"FROM scratch\nCOPY missing /":             "file not found in build context",
		"FROM scratch\nTYPO x":                     "TYPO",
		"FROM nginx":                               "no such host",
		"LABEL a=b":                                "no build stage",
	} {
		_, err := h.build(buildRequestFor(dockerfile), nil)
		h.wantError(err, want)
	}
	if list := h.store.list(); len(list) != 0 {
		t.Errorf("failed builds have left %d images", len(list))
	}
}
