package coverage

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func imageActions() []action {
	return []action{
		{"try-registry", 1, nil, tryRegistry},
		{"try-image-questions", 1, nil, tryImageQuestions},
		{"try-lost-image", 1, nil, tryLostImage},
	}
}

// tryRegistry runs a private image with the cluster's login. The registry is a new one, so no other service gets that login.
func tryRegistry(t *trial, _ story.Args) {
	t.requireActiveNode()
	registry, err := outside.NewRegistry(outside.IP + ":0")
	world.Must(err)
	registry.Push("private:1", outside.ImageSpec{App: "kind=web"})
	registry.RequireLogin("private", "ann", "password")
	t.feed("registry login --no-check --username ann --password-stdin "+registry.Host(), "password")
	t.expectText("the list of registries", t.run("registry ls"), registry.Host())
	t.atEnd("service rm NAME")
	t.run("service create --detach --no-resolve-image --name NAME " + registry.Host() + "/private:1")
	t.expectSoon(20*time.Second, "the start of a private image", func() bool { return len(t.Running(t.name)) > 0 })
	pulled := call(t, func(ctx context.Context, c *client.Client) (endpoint.PullResult, error) {
		return c.PullForService(ctx, t.name, endpoint.PullRequest{Image: registry.Host() + "/private:1"})
	})
	t.expect(pulled.Error == "", "the pull of a private image has failed: %s", pulled.Error)
	t.run("registry logout " + registry.Host())
	t.expect(!strings.Contains(t.run("registry ls"), registry.Host()), "the login for %s is still listed", registry.Host())
}

// tryImageQuestions asks about an image, as the commands that update a service do.
func tryImageQuestions(t *trial, _ story.Args) {
	t.Registry.Push(t.name+":1", outside.ImageSpec{App: "kind=web"})
	image := t.Registry.Host() + "/" + t.name + ":1"
	missing := "sha256:" + strings.Repeat("0", 64)
	compared := call(t, func(ctx context.Context, c *client.Client) (endpoint.ImageComparison, error) {
		return c.CompareImages(ctx, endpoint.CompareImagesParams{Image: image + "@" + missing, Digest: missing})
	})
	t.expect(!compared.Same, "a digest of %s that the registry does not have counts as the same image", image)
	holders := call(t, func(ctx context.Context, c *client.Client) (endpoint.RebuiltImageInfo, error) {
		return c.RebuiltImage(ctx, endpoint.RebuiltImageParams{Image: image, Nodes: true})
	})
	t.expect(holders.Nodes == nil || len(*holders.Nodes) == 0, "nodes claim to have %s, which no node has pulled", image)
}

// tryLostImage removes a built image from all engines, and requires that it returns from a content store. Then it removes
// the image there, too, and requires that the stack is built again from git.
func tryLostImage(t *trial, _ story.Args) {
	git, err := outside.NewGit(outside.IP + ":0")
	world.Must(err)
	git.Commit(t.name, "main", map[string]string{
		"compose.yaml": "services: {web: {build: ., deploy: {update_config: {monitor: 1s}}}}",
		"Dockerfile":   "FROM " + t.Image("web:1") + "\nLABEL trial=" + t.name + "\n",
	})
	t.requireActiveNode()
	t.atEnd("stack rm NAME")
	change := api.GitChange{GitSpec: api.GitSpec{URL: git.URL(t.name), Ref: "main", ResolveImage: "always"}}
	plan := call(t, func(ctx context.Context, c *client.Client) (api.GitPlan, error) {
		return c.PlanGitStack(ctx, t.name, endpoint.GitChangeParams{}, change)
	})
	t.expect(len(plan.Changes) > 0 || plan.Problem != "", "the plan of the new stack %s is empty", t.name)
	call(t, func(ctx context.Context, c *client.Client) (api.GitStatus, error) {
		return c.UpdateGitStack(ctx, t.name, endpoint.GitChangeParams{}, change)
	})
	t.expectSoon(time.Minute, "the first deployment of "+t.name, func() bool { return len(t.Running(t.name+"_web")) > 0 })
	t.run("stack deploy --quiet --ref main --git " + git.URL(t.name) + " NAME")
	service := t.name + "_web"
	running := t.Running(service)
	if t.gaveUp || len(running) == 0 {
		return
	}
	defer t.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: service})()
	replace := func(lost play.Container, what string) {
		t.remove(lost.Host, "/containers/"+lost.ID)
		for _, h := range t.Hosts() {
			t.remove(h, "/images/"+lost.ImageID)
		}
		t.expectSoon(2*time.Minute, "the start of "+service+" from "+what, func() bool {
			return slices.ContainsFunc(t.Running(service), func(c play.Container) bool { return c.ID != lost.ID })
		})
	}
	storeOf := func(h *world.Host) string { return filepath.Join(h.DataDir, "content", "images") }
	t.expectSoon(2*time.Minute, "a stored copy of the image of "+service, func() bool {
		return slices.ContainsFunc(t.Hosts(), func(h *world.Host) bool {
			index, _ := os.ReadFile(filepath.Join(storeOf(h), "images.json"))
			return strings.Contains(string(index), running[0].ImageID)
		})
	})
	replace(running[0], "a content store")
	if running = t.Running(service); t.gaveUp || len(running) == 0 {
		return
	}
	for _, h := range t.Hosts() {
		// Only the config is removed, because other images may need the layers.
		_ = os.Remove(filepath.Join(storeOf(h), "layers", strings.TrimPrefix(running[0].ImageID, "sha256:")))
	}
	replace(running[0], "a new build")
}

// remove removes a container or an image from a host's engine, as "docker rm --force" would. The host need not have it.
func (t *trial) remove(h *world.Host, path string) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	answer, err := textOf(h.Request(ctx, http.MethodDelete, path+"?force=1"))
	t.Tracef("%s: DELETE %s: %s %v", h.Name, path, strings.TrimSpace(answer), err)
}
