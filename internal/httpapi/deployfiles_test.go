package httpapi

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// filesProject is a Compose project with project files and a data directory. It is deployed with a token that is
// limited to its stack, and that has no privileges.
type filesProject struct {
	*world
	dir      string
	deployer deploy.Deployer
	options  deploy.Options
}

func newFilesProject(t *testing.T) *filesProject {
	p := &filesProject{world: newWorld(t), dir: t.TempDir(), options: deploy.Options{ResolveImage: planner.ResolveNever, Detach: true}}
	runDeployments(t, p.node, p.handler, &writeRecorder{})
	token := p.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"site"}})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", "Bearer "+token)
		p.handler.ServeHTTP(w, r.WithContext(withCaller(r.Context(), administrator())))
	}))
	t.Cleanup(server.Close)
	p.deployer.Cluster = client.New(server.URL, server.Client().Transport)
	p.write("compose.yaml", "services: {web: {image: web, volumes: ['./conf:/conf', './data:/data']}}")
	p.write("conf/a", "one")
	return p
}

func (p *filesProject) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *filesProject) write(name, content string) {
	p.must(os.MkdirAll(filepath.Dir(filepath.Join(p.dir, name)), 0o755))
	p.must(os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o644))
}

func (p *filesProject) load(name string) *compose.Stack {
	project, err := compose.Load(p.t.Context(), compose.Input{Name: name, Semantics: compose.ComposeSemantics, Dir: p.dir})
	p.must(err)
	stack, err := project.Stack(name)
	p.must(err)
	return stack
}

func (p *filesProject) plan() *deploy.Plan {
	plan, err := p.deployer.Plan(p.t.Context(), p.load("site"), p.options)
	p.must(err)
	return plan
}

// mounted returns the ID of the secret with a service's files, and the name of its data volume.
func (p *filesProject) mounted(service string) (files, volume string) {
	p.t.Helper()
	s, ok := p.node.store.View().Services.One(store.ByName, service)
	if !ok {
		p.t.Fatalf("there is no service %s", service)
	}
	box := s.Spec.TaskTemplate.ContainerSpec
	if len(box.Secrets) != 1 || len(box.Mounts) != 1 {
		p.t.Fatalf("service %s has %+v", service, box)
	}
	return box.Secrets[0].SecretID, box.Mounts[0].Source
}

func TestProjectFilesAreVersioned(t *testing.T) {
	p, ctx := newFilesProject(t), t.Context()
	p.must(p.deployer.Deploy(ctx, p.load("site"), p.options))
	first, volume := p.mounted("site_web")

	p.write("conf/a", "one")
	p.write("data/appeared", "")
	if err := p.deployer.Deploy(ctx, p.load("site"), p.options); api.ReasonOf(err).Code != api.ReasonUnanswered {
		t.Errorf("a deployment that leaves out new local data: %v", err)
	}
	p.deployer.Yes = true
	p.must(p.deployer.Deploy(ctx, p.load("site"), p.options))
	p.deployer.Yes = false
	if plan := p.plan(); !plan.Empty() {
		t.Errorf("the plan for the same files is %+v", plan.Changes)
	}

	p.write("conf/a", "two")
	p.must(p.deployer.Deploy(ctx, p.load("site"), p.options))
	if second, same := p.mounted("site_web"); second == first || same != volume {
		t.Errorf("after a change, the service has the files %s and the volume %s", second, same)
	}

	plan, err := p.deployer.PlanRollback(ctx, "site", 1, p.options)
	p.must(err)
	p.must(p.deployer.Rollback(ctx, "site", 1, ifIndexOf(plan, p.options)))
	if back, _ := p.mounted("site_web"); back != first {
		t.Errorf("after the rollback, the service has the files %s, want %s", back, first)
	}
}

func TestPreviewHasItsOwnProjectFiles(t *testing.T) {
	p := newFilesProject(t)
	p.must(p.deployer.Deploy(t.Context(), p.load("site"), p.options))
	files, volume := p.mounted("site_web")
	p.options.Preview = &deploy.Preview{Of: "site", Name: "pr-1", TTL: time.Hour}
	for range 2 {
		p.must(p.deployer.Deploy(t.Context(), p.load("site--pr-1"), p.options))
		if own, ownVolume := p.mounted("site--pr-1_web"); own == files || ownVolume == volume {
			t.Errorf("the preview has the files %s and the volume %s of its stack", own, ownVolume)
		}
		p.write("data/appeared", "")
		p.deployer.Yes = true // The preview keeps its volume.
	}
}

func TestWrittenFilesBelongToOnePreview(t *testing.T) {
	p, ctx := newFilesProject(t), t.Context()
	p.options.Preview = &deploy.Preview{Of: "site", Name: "pr-1", TTL: time.Hour}
	p.must(p.deployer.Deploy(ctx, p.load("site--pr-1"), p.options))
	view := p.node.store.View()
	preview, _ := view.StackPreviews.One(store.ByName, "site--pr-1")
	service, _ := view.Services.One(store.ByName, "site--pr-1_web")
	if mounts := api.ProjectMounts(service.Spec.Labels); len(mounts) != 1 || mounts[0].Preview != preview.ID {
		t.Errorf("preview %s mounts %+v", preview.ID, mounts)
	}
	plan, err := p.deployer.Plan(ctx, p.load("site--pr-1"), p.options)
	p.must(err)
	if !plan.Empty() {
		t.Errorf("the plan for the same files is %+v", plan.Changes)
	}
}

func TestFailedVolumeLookupStopsTheDeployment(t *testing.T) {
	p := newFilesProject(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/volumes") {
			http.Error(w, "broken", http.StatusInternalServerError)
			return
		}
		p.handler.ServeHTTP(w, r.WithContext(withCaller(r.Context(), administrator())))
	}))
	defer server.Close()
	p.deployer.Cluster = client.New(server.URL, server.Client().Transport)
	if _, err := p.deployer.Plan(t.Context(), p.load("site"), p.options); err == nil || !strings.Contains(err.Error(), "which volumes exist") {
		t.Errorf("got %v", err)
	}
}
