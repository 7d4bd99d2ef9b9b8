package deploy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/gitcontext"
)

// buildProject is a Compose project together with a mock leader, on which each build gives a new image.
type buildProject struct {
	t         *testing.T
	dir       string
	semantics compose.Semantics
	options   Options
	selected  []string

	specs    map[string]swarm.ServiceSpec // the result of the last deployment
	requests map[string]api.BuildRequest  // the last build of each service
	built    []string                     // the services that the last deployment has built
	count    int
	warnings string
}

func newBuildProject(t *testing.T, files map[string]string) *buildProject {
	p := &buildProject{t: t, dir: t.TempDir(), semantics: compose.ComposeSemantics, requests: map[string]api.BuildRequest{}}
	p.options.Build.ReadFiles = true
	for name, text := range files {
		p.write(name, text)
	}
	return p
}

func (p *buildProject) write(name, text string) {
	path := filepath.Join(p.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		p.t.Fatal(err)
	}
}

func (p *buildProject) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	var answer bytes.Buffer
	switch {
	case strings.HasSuffix(r.URL.Path, "/services"):
		services := []swarm.Service{}
		for _, spec := range p.specs {
			services = append(services, swarm.Service{Spec: spec})
		}
		err = json.NewEncoder(&answer).Encode(services)
	case strings.HasSuffix(r.URL.Path, "/plan"):
		var q api.BuildQuestion
		err = errors.Join(json.NewDecoder(r.Body).Decode(&q), json.NewEncoder(&answer).Encode(p.plan(q)))
	default:
		err = p.build(r.Body, &answer)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(&answer)}, err
}

// plan accepts the receipts that name the service as their signature.
func (p *buildProject) plan(q api.BuildQuestion) api.BuildPlan {
	plan := api.BuildPlan{Platforms: []string{"linux/amd64"}}
	if slices.Contains(q.Constraints, "node.platform.arch==aarch64") {
		plan.Platforms = []string{"linux/arm64"}
	}
	service := cmp.Or(q.FormerService, q.Service)
	if record := api.BuildRecordOf(p.specs[service].Labels); len(record.Receipts) > 0 && strings.HasPrefix(service, q.Stack+"_") {
		plan.IDs, plan.Held = []string{record.Receipts[0].ID}, true
		if record.Receipts[0].Signature == service {
			record.Receipts[0].Signature = q.Service
			plan.Inputs, plan.Receipts = record.Hash(), record.Receipts
		}
	}
	return plan
}

func (p *buildProject) build(body io.Reader, answer io.Writer) error {
	var r api.BuildRequest
	_, payload, err := api.ReadFrame(body)
	if err := errors.Join(err, json.Unmarshal(payload, &r)); err != nil {
		return err
	}
	go func() { _, _ = io.Copy(io.Discard, body) }() // The goroutine exits when the client closes the request body.
	p.count++
	key, id := strings.TrimPrefix(r.Service, r.Stack+"_"), fmt.Sprint(p.count)
	p.requests[key], p.built = r, append(p.built, key)
	receipt := api.BuildReceipt{Platform: r.Platform, ID: id, Signature: r.Service}
	return api.WriteFrameJSON(answer, api.FrameResult, api.BuildResult{ID: id, Tag: id, Receipt: receipt})
}

func (p *buildProject) begin() *imageBuilder {
	p.t.Helper()
	name := "shop"
	if p.options.Preview != nil {
		name = p.options.Preview.Stack()
	}
	project, err := compose.Load(p.t.Context(), compose.Input{
		Name: name, Semantics: p.semantics, Files: []string{"compose.yml"}, Dir: p.dir, Selection: compose.Selection{Services: p.selected},
	})
	if err != nil {
		p.t.Fatal(err)
	}
	stack, err := project.Stack(name)
	if err != nil {
		p.t.Fatal(err)
	}
	p.built, p.warnings = nil, ""
	deployer := Deployer{Cluster: client.New(placeholderURL, p), OnEvent: func(e events.Event) {
		if w := events.EntryOf(e); w.Type == api.EventWarning {
			p.warnings += w.Text + "\n"
		}
	}}
	d, err := deployer.newDeployment(stack, p.options)
	if err != nil {
		p.t.Fatal(err)
	}
	return d.builder()
}

// deploys checks which services a deployment builds, and which images all services get.
func (p *buildProject) deploys(built, images string) {
	p.t.Helper()
	d := p.begin()
	if err := d.build(p.t.Context()); err != nil {
		p.t.Fatal(err)
	}
	p.specs = map[string]swarm.ServiceSpec{}
	var got []string
	for _, s := range d.stack.Services {
		p.specs[s.Spec.Name] = s.Spec
		got = append(got, s.Key+"="+strings.TrimPrefix(s.Spec.TaskTemplate.ContainerSpec.Image, api.BuildDirectory(d.stack.Name)+"/"))
	}
	if strings.Join(p.built, " ") != built || strings.Join(got, " ") != images {
		p.t.Fatalf("built %v for %v, want [%s] for [%s]", p.built, got, built, images)
	}
}

func (p *buildProject) refuses(want string) {
	p.t.Helper()
	if err := p.begin().build(p.t.Context()); !strings.Contains(fmt.Sprint(err), want) || len(p.built) > 0 {
		p.t.Fatalf("built %v: %v, want %q", p.built, err, want)
	}
}

func (p *buildProject) sent(key, dockerfile string) {
	p.t.Helper()
	if got := p.requests[key].Dockerfile; got != dockerfile {
		p.t.Fatalf("%s was built with %q, want %q", key, got, dockerfile)
	}
}

func TestServicesThatNameABuiltImage(t *testing.T) {
	p := newBuildProject(t, map[string]string{
		"compose.yml":    "services: {cron: {image: 'docker.io/library/app:latest'}, db: {image: 'app:2'}, web: {build: web, image: app}}",
		"web/Dockerfile": "FROM app",
	})
	p.semantics = compose.SwarmSemantics
	p.deploys("", "cron=docker.io/library/app:latest db=app:2 web=app")
	if !strings.Contains(p.warnings, "--build") || !strings.Contains(p.warnings, "shoal up") {
		t.Errorf("the warnings are %q", p.warnings)
	}
	p.options.Build.All = true
	p.deploys("web", "cron=web:1 db=app:2 web=web:1")
	p.sent("web", "FROM app")

	p.semantics, p.options.Build.All = compose.ComposeSemantics, false
	p.deploys("", "cron=web:1 db=app:2 web=web:1")
	p.write("web/code", "new")
	notes, err := p.begin().planBuilds(t.Context())
	if err != nil || len(notes) != 2 || !strings.Contains(notes["shop_cron"], "shop_web") || len(p.built) > 0 {
		t.Errorf("the plan has built %v, and says %v: %v", p.built, notes, err)
	}
	p.options.Build.Never = true
	p.deploys("", "cron=web:1 db=app:2 web=web:1")
	p.options.Build.Never = false
	p.deploys("web", "cron=web:2 db=app:2 web=web:2")
}

func TestBuildOfAServiceThatIsNotDeployed(t *testing.T) {
	p := newBuildProject(t, map[string]string{"Dockerfile": "FROM scratch"})
	p.write("compose.yml", "services: {web: {build: ., image: app, profiles: [dev]}, worker: {image: app}}")
	p.deploys("", "worker=app")
	p.write("compose.yml", "services: {my.web: {build: ., image: app}, worker: {image: app}}")
	p.selected = []string{"worker"}
	p.deploys("worker", "worker=worker:1")
	p.deploys("", "worker=worker:1")
}

func TestServiceThatIsNotDeployedIsBuiltOnItsOwnNodes(t *testing.T) {
	const services = `services:
  base: {build: base, image: app, deploy: {placement: {constraints: [%s]}}}
  web: {build: web, deploy: {placement: {constraints: [node.role==worker]}}}
  worker: {image: app, deploy: {placement: {constraints: [node.role==worker]}}}`
	for _, c := range []struct{ constraint, selected, built, images, want string }{
		{"node.labels.trusted==yes", "web", "base web", "web=web:2", "node.labels.trusted==yes"},
		{"node.labels.trusted==yes", "worker", "base", "worker=base:1", "node.labels.trusted==yes"},
		{"", "web", "base web", "web=web:2", "node.role==worker"},
		{"", "worker", "worker", "worker=worker:1", "node.role==worker"},
	} {
		p := newBuildProject(t, map[string]string{
			"compose.yml": fmt.Sprintf(services, c.constraint), "base/Dockerfile": "FROM scratch", "web/Dockerfile": "FROM app",
		})
		p.selected = []string{c.selected}
		p.deploys(c.built, c.images)
		if got := p.requests[p.built[0]].Constraints; !slices.Equal(got, []string{c.want}) {
			t.Errorf("for %s, the files of base go to the nodes with %q, want %s", c.selected, got, c.want)
		}
	}
}

func TestPullPolicyOfABuild(t *testing.T) {
	for policy, builds := range map[string]bool{"build": true, "missing": true, "never": true, "always": false, "daily": false} {
		p := newBuildProject(t, map[string]string{
			"compose.yml": "services: {web: {build: ., image: app, pull_policy: " + policy + "}}", "Dockerfile": "FROM scratch",
		})
		if !builds {
			p.deploys("", "web=app")
			p.options.Build.All = true
		}
		p.deploys("web", "web=web:1")
	}
}

func TestIdenticalBuildsRunOnce(t *testing.T) {
	const services = "web: {build: app}, worker: {build: app}, other: {build: {context: app, args: [A=1]}}, " +
		"pi: {build: app, deploy: {placement: {constraints: [node.platform.arch==aarch64]}}}"
	p := newBuildProject(t, map[string]string{"compose.yml": "services: {" + services + "}", "app/Dockerfile": "FROM scratch"})
	p.deploys("other pi web", "other=other:1 pi=pi:2 web=web:3 worker=web:3")
	p.write("compose.yml", "services: {admin: {build: app}, "+services+"}")
	p.deploys("", "admin=web:3 other=other:1 pi=pi:2 web=web:3 worker=web:3")
}

func TestRenamedServiceKeepsItsImage(t *testing.T) {
	p := newBuildProject(t, map[string]string{"app/Dockerfile": "FROM scratch"})
	rename := func(name string) { p.write("compose.yml", "services: {"+name+": {build: app}, worker: {build: app}}") }
	rename("a")
	p.deploys("a", "a=a:1 worker=a:1")
	rename("b")
	p.deploys("", "b=a:1 worker=a:1")
	p.deploys("", "b=a:1 worker=a:1")

	rename("c")
	p.write("app/code", "new")
	p.deploys("c", "c=c:2 worker=c:2")

	rename("d")
	p.specs["shop_c"] = planner.ReplacedSpec(p.specs["shop_c"], "shop_other")
	p.deploys("d", "d=d:3 worker=d:3")

	rename("e")
	older := p.specs["shop_d"]
	p.options.Build.NoCache = true
	p.deploys("e", "e=e:4 worker=e:4")
	p.options.Build.NoCache = false

	// A service that gets its former name back does not return to its older image.
	rename("d")
	p.specs["shop_d"] = planner.ReplacedSpec(older, "shop_e")
	p.deploys("", "d=e:4 worker=e:4")

	// The files may be only a part of the stack.
	rename("f")
	p.options.IgnoreOrphans = true
	p.deploys("f", "f=f:5 worker=f:5")
	p.options.IgnoreOrphans = false

	// Two former services have different images.
	rename("g")
	p.specs["shop_d"] = older
	p.deploys("g", "g=g:6 worker=g:6")

	// A service that is not selected has a newer image than the former service.
	p.write("compose.yml", "services: {g: {build: app}, h: {build: app}, worker: {build: app}}")
	p.specs["shop_d"], p.selected = older, []string{"h"}
	p.deploys("h", "h=h:7")
}

func TestBuildsFromOtherBuilds(t *testing.T) {
	p := newBuildProject(t, map[string]string{
		"compose.yml": `services:
  a: {build: a}
  b: {build: b}
  c: {build: c, image: "r.example/base:1"}`,
		"a/Dockerfile": "FROM scratch\nCOPY --from=shop-b /x /x",
		"b/Dockerfile": "ARG V=1\nFROM r.example/base:$V",
		"c/Dockerfile": "FROM scratch",
	})
	p.deploys("c b a", "a=a:3 b=b:2 c=c:1")
	p.sent("a", "FROM scratch\nCOPY --from=shoal.internal/shop/b:2 /x /x")
	p.sent("b", "ARG V=1\nFROM shoal.internal/shop/c:1")
	if got := fmt.Sprint(p.requests["b"].Bases); got != "[{shoal.internal/shop/c:1 []}]" {
		t.Errorf("the bases are %s", got)
	}
	p.deploys("", "a=a:3 b=b:2 c=c:1")
	p.write("b/file", "new")
	p.deploys("b a", "a=a:5 b=b:4 c=c:1")

	p.options.Preview = &Preview{Of: "shop", Name: "pr"}
	p.deploys("c b a", "a=a:8 b=b:7 c=c:6")
	p.sent("a", "FROM scratch\nCOPY --from="+api.BuildDirectory(p.options.Preview.Stack())+"/b:7 /x /x")

	p.write("c/Dockerfile", "FROM shop-a")
	p.refuses("built from each other's images")
}

func TestBuildWithAdditionalContexts(t *testing.T) {
	p := newBuildProject(t, map[string]string{
		"compose.yml": `services:
  base: {build: base, profiles: [build]}
  unused: {build: missing, profiles: [build]}
  web:
    build:
      context: web
      additional_contexts: {base: "service:base", tools: "docker-image://debian:12", shared: shared, unused: missing}`,
		"base/Dockerfile": "FROM scratch", "shared/a": "1",
		"web/Dockerfile": "FROM base\nCOPY --from=tools /a /a\nCOPY --from=shared /a /b",
	})
	p.deploys("base web", "web=web:2")
	first := p.requests["web"]
	const want = "FROM shoal.internal/shop/base:1\nCOPY --from=debian:12 /a /a\nCOPY --from=shoal.internal/shop/context:"
	if !strings.HasPrefix(first.Dockerfile, want) || first.AdditionalContexts != 1 {
		t.Fatalf("got %+v", first.BuildOptions)
	}
}

func TestBuildFromGit(t *testing.T) {
	p := newBuildProject(t, map[string]string{
		"compose.yml": `services:
  a: {build: {context: "https://git.example/r.git#v1:app", secrets: [GIT_AUTH_TOKEN]}}
  b: {build: {context: "https://git.example/r.git#v1", dockerfile: app/Dockerfile, secrets: [GIT_AUTH_TOKEN]}}
secrets: {GIT_AUTH_TOKEN: {file: token}}`,
		"token": "sesame", "checkout/app/Dockerfile": "\xff\xfeF\x00R\x00O\x00M\x00 \x00a\x00", "private/Dockerfile": "FROM private",
	})
	var calls []string
	var failure error
	p.options.Build.FetchGit = func(_ context.Context, r gitcontext.Request) (string, func(), error) {
		calls = append(calls, r.URL, r.Ref, r.Token.Reveal())
		return filepath.Join(p.dir, "checkout"), func() { calls = append(calls, "removed") }, failure
	}
	p.deploys("a b", "a=a:1 b=b:2")
	p.sent("a", "FROM a") // The file is in UTF-16.
	if got := strings.Join(calls, " "); got != "https://git.example/r.git v1 sesame removed" {
		t.Errorf("got %s", got)
	}
	p.deploys("", "a=a:1 b=b:2")

	app := filepath.Join(p.dir, "checkout/app")
	if err := errors.Join(os.RemoveAll(app), os.Symlink("../private", app)); err != nil {
		t.Fatal(err)
	}
	p.refuses("not a path inside the git repository")

	failure = errors.New("no route to host")
	p.refuses("no route to host")
	if notes, err := p.begin().planBuilds(t.Context()); err != nil || len(notes) != 2 || !strings.Contains(p.warnings, "no route to host") {
		t.Errorf("the plan says %v and warns %q: %v", notes, p.warnings, err)
	}
}

func TestBuildWarnsBeforePlainHTTP(t *testing.T) {
	p := newBuildProject(t, map[string]string{
		"compose.yml":         `services: {a: {build: "http://ada:sesame@git.example/r.git"}}`,
		"checkout/Dockerfile": "FROM a",
	})
	var warned string
	p.options.Build.FetchGit = func(context.Context, gitcontext.Request) (string, func(), error) {
		warned = p.warnings
		return filepath.Join(p.dir, "checkout"), func() {}, nil
	}
	_, err := p.begin().planBuilds(t.Context())
	if err != nil || !strings.Contains(warned, "http://git.example/r.git are sent unencrypted") || strings.Contains(warned, "sesame") {
		t.Errorf("the warnings before the fetch were %q: %v", warned, err)
	}
}

func TestKeptServicesAreNotBuiltAgain(t *testing.T) {
	p := newBuildProject(t, map[string]string{
		"compose.yml":    "services: {migrate: {image: app}, web: {build: web, image: app}, worker: {build: web}}",
		"web/Dockerfile": "FROM base",
	})
	p.options.Build.Keep = []string{"shop_migrate", "shop_worker"}
	p.deploys("web", "migrate=web:1 web=web:1 worker=web:1")
	p.write("web/code", "new")
	p.deploys("web", "migrate=web:1 web=web:2 worker=web:1")
	p.options.Build.Always = true
	p.deploys("web", "migrate=web:3 web=web:3 worker=web:3")
}
