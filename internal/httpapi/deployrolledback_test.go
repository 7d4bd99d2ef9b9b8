package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// movingTag is a cluster whose engine resolves every tag to the image that was pushed last. Images are numbered.
type movingTag struct {
	recorder *writeRecorder
	*harness
	test   *testing.T
	pushed atomic.Int32
	// failures is the number of further lookups that fail.
	failures atomic.Int32
}

// expiredLogin is a value of movingTag.pushed with which the registry refuses requests.
const expiredLogin = -1

// registryDown is a value of movingTag.pushed with which the registry is unavailable.
const registryDown = -2

func numberedDigest(n int32) string { return fmt.Sprintf("sha256:%064d", n) }

// newMovingTag returns a cluster with the service shop_web, which runs image 1 of app:latest.
func newMovingTag(t *testing.T) *movingTag {
	m := &movingTag{test: t}
	engine := newFakeEngine(t, "1.41", "1.12", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case strings.HasSuffix(r.URL.Path, "/networks"):
			fmt.Fprint(w, "[]")
		case !strings.Contains(r.URL.Path, "/distribution/"):
			fmt.Fprint(w, "{}")
		case m.pushed.Load() == expiredLogin:
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"message":"denied: Your authorization token has expired. Reauthenticate and try again."}`)
		case m.pushed.Load() == registryDown || m.failures.Add(-1) >= 0:
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprint(w, `{"message":"received unexpected HTTP status: 503 Service Unavailable"}`)
		default:
			fmt.Fprintf(w, `{"Descriptor":{"digest":%q}}`, numberedDigest(m.pushed.Load()))
		}
	})
	m.harness = newHarness(t, engine.host)
	m.found()
	m.recorder = m.startRecording()
	m.pushed.Store(1)
	if _, err := m.deploy("image: app", deploy.Options{}); err != nil {
		t.Fatal(err)
	}
	return m
}

// deploy deploys a stack whose only service has the given fields, and returns the warnings.
func (m *movingTag) deploy(fields string, options deploy.Options) (warnings string, err error) {
	ctx := m.test.Context()
	file := strings.NewReader("services: {web: {" + fields + "}}")
	project, err := compose.Load(ctx, compose.Input{Name: "shop", Files: []string{"-"}, Stdin: file, Dir: m.test.TempDir()})
	if err != nil {
		return "", err
	}
	stack, err := project.Stack("shop")
	if err != nil {
		return "", err
	}
	deployer := deploy.Deployer{Cluster: client.NewUnix(m.socket), OnEvent: func(e events.Event) {
		if w := events.EntryOf(e); w.Type == api.EventWarning {
			warnings += w.Text + "\n"
		}
	}}
	options.Detach = true
	err = deployer.Deploy(ctx, stack, options)
	return warnings, err
}

// failWith deploys image 2, and rolls the service back.
func (m *movingTag) failWith(fields string) {
	m.test.Helper()
	m.pushed.Store(2)
	if _, err := m.deploy(fields, deploy.Options{}); err != nil {
		m.test.Fatal(err)
	}
	m.checkRuns(2)
	s := get[swarm.Service](m.harness, "/services/shop_web")
	path := fmt.Sprintf("/services/shop_web/update?rollback=previous&version=%d", s.Version.Index)
	if status, _, body := m.call("POST", path, "{}"); status != http.StatusOK {
		m.test.Fatalf("rollback: %d %s", status, body)
	}
	m.checkRuns(1)
}

func (m *movingTag) checkRuns(n int32) {
	m.test.Helper()
	image := get[swarm.Service](m.harness, "/services/shop_web").Spec.TaskTemplate.ContainerSpec.Image
	if !strings.HasSuffix(image, numberedDigest(n)) {
		m.test.Fatalf("the service has image %s, want number %d", image, n)
	}
}

func TestDeploymentOfARolledBackImage(t *testing.T) {
	const (
		same, otherTag = "image: app", "image: 'app:2'"
		withA, withB   = "image: app, environment: [A=1]", "image: app, environment: [B=1]"
	)
	byHand, fromGit, forced := deploy.Options{}, deploy.Options{Unattended: true}, deploy.Options{RetryImages: true}
	for name, test := range map[string]struct {
		failed, next string
		options      deploy.Options
		want         string
	}{
		"same file":                   {same, same, byHand, "retried"},
		"same file, forced":           {same, same, forced, "retried"},
		"forced, as by shoal up":      {same, same, deploy.Options{RetryImages: true, ResolveImage: planner.ResolveChanged}, "retried"},
		"more replicas":               {same, same + ", deploy: {replicas: 2}", fromGit, "kept"},
		"changed service":             {same, withA, byHand, "retried"},
		"other tag":                   {otherTag, otherTag, byHand, "retried"},
		"failed settings":             {withA, withA, byHand, "retried"},
		"failed settings, forced":     {withA, withA, forced, "retried"},
		"commit, on request":          {otherTag, otherTag, deploy.Options{Unattended: true, RetryImages: true}, "retried"},
		"commit":                      {same, same, fromGit, "kept"},
		"commit with changed service": {same, withA, fromGit, "kept"},
		"commit with other tag":       {otherTag, otherTag, fromGit, "refused"},
		"commit with failed settings": {withA, withA, fromGit, "refused"},
		"commit corrects settings":    {withA, withB, fromGit, "retried"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMovingTag(t)
			m.failWith(test.failed)
			warnings, err := m.deploy(test.next, test.options)
			warned := strings.Contains(warnings, numberedDigest(2))
			refused := err != nil && strings.Contains(err.Error(), numberedDigest(2))
			if warned != (test.want == "kept") || refused != (test.want == "refused") || err != nil && !refused {
				t.Fatalf("the image should be %s: warnings %q, error %v", test.want, warnings, err)
			}
			if test.want == "retried" {
				m.checkRuns(2)
			} else {
				m.checkRuns(1)
			}
		})
	}
}

func TestImageStaysRolledBackUntilANewOneIsPushed(t *testing.T) {
	m := newMovingTag(t)
	m.failWith("image: app")
	commit := func(value string) {
		if _, err := m.deploy("image: app, environment: [A="+value+"]", deploy.Options{Unattended: true}); err != nil {
			t.Fatal(err)
		}
	}
	for _, value := range []string{"1", "2", "2"} {
		commit(value)
		m.checkRuns(1)
	}
	m.pushed.Store(3)
	commit("2")
	m.checkRuns(3)
}

func TestDeploymentNamesAnExpiredLogin(t *testing.T) {
	m := newMovingTag(t)
	m.pushed.Store(expiredLogin)
	if _, err := m.deploy("image: app", deploy.Options{}); err == nil || !strings.Contains(err.Error(), registryauth.ExpiredLogin) {
		t.Errorf("got the error %v", err)
	}
	m.checkRuns(1)
}

func TestRegistryOutageIsRetried(t *testing.T) {
	m := newMovingTag(t)
	m.pushed.Store(2)
	m.failures.Store(1)
	if _, err := m.deploy("image: app", deploy.Options{}); err != nil {
		t.Fatal(err)
	}
	m.checkRuns(2)
}

func TestRegistryOutageKeepsTheImage(t *testing.T) {
	m := newMovingTag(t)
	m.pushed.Store(registryDown)
	const changed = "image: app, environment: [A=1]"
	if _, err := m.deploy(changed, deploy.Options{}); err == nil || !strings.Contains(err.Error(), "--resolve-image changed") {
		t.Errorf("for the newest image: %v", err)
	}
	if _, err := m.deploy(changed, deploy.Options{ResolveImage: planner.ResolveChanged}); err != nil {
		t.Errorf("for the current image: %v", err)
	}
	m.checkRuns(1)
	for _, fields := range []string{"image: app", "image: 'app:2'"} {
		if _, err := m.deploy(fields, deploy.Options{RequireRegistry: true}); err == nil || !strings.Contains(err.Error(), "503") {
			t.Errorf("%s, with a registry that is required: %v", fields, err)
		}
		m.checkRuns(1)
	}
}
