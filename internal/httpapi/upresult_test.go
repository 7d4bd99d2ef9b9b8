package httpapi

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	shoalcli "github.com/shoal-cluster/shoal/cli"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
)

func TestResultAsJSON(t *testing.T) {
	type result struct {
		Stack, Service, Result, Error string
		Release, Running              int
		Services, URLs                []string
	}
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": webWith("labels: {shoal.http: shop.test, shoal.http.port: 80}")})
	u.run("shop", upOffline+" --format {{", 1, "--format")
	u.wroteOnly()
	t.Chdir(filepath.Join(u.root, "shop"))
	web, none, urls := []string{"shop_web"}, []string{}, []string{"https://shop.test"}
	for _, step := range []struct {
		command string
		want    result
	}{
		{upOffline, result{Stack: "shop", Result: "succeeded", Release: 1, Running: 1, Services: web, URLs: urls}},
		{upOffline, result{Stack: "shop", Result: "succeeded", Running: 1, Services: none, URLs: urls}},
		{upOffline + " -f compose.yaml -f -", result{Stack: "shop", Result: "succeeded", Release: 2, Running: 2, Services: web, URLs: urls}},
		{"stack rollback shop", result{Stack: "shop", Result: "succeeded", Release: 3, Running: 3, Services: web, URLs: urls}},
		{"stack rollback --to 9 shop", result{
			Stack: "shop", Result: "refused", Running: 3, Services: none, URLs: urls,
			Error: "Error response from daemon: stack shop has no release 9: see 'shoal stack history shop'",
		}},
		{"service rollback --detach shop_web", result{Service: "shop_web", Result: "converging"}},
	} {
		var out, progress bytes.Buffer
		args := append([]string{"shoal", "--host", "unix://" + u.recorder.socket}, strings.Fields(step.command+" --format json")...)
		code := shoalcli.App{Build: testBuild}.Run(t.Context(), args, strings.NewReader("services: {web: {init: true}}"), &out, &progress)
		var got result
		if err := json.Unmarshal(out.Bytes(), &got); err != nil || (code != 0) != (step.want.Error != "") {
			t.Fatalf("%s: exit code %d, %v:\n%s%s", step.command, code, err, &out, &progress)
		}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.command, diff)
		}
	}
}

func TestRevertNamesTheReleaseThatWorked(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	for version := 2; version <= 3; version++ {
		result := s.begin(version, wholeStack)
		s.failJob()
		wantRollout(t, result(), api.ReleaseFailed, "stack shop was rolled back to release 1\n")
		if got := s.last().Status.ReturnedTo; got != 1 {
			t.Errorf("the deployment of version %d has returned to release %d, want 1", version, got)
		}
	}
}

// follow runs the command with the given verb that an error suggests, and returns its output.
func (s shop) follow(advice error, verb string) string {
	s.t.Helper()
	match := regexp.MustCompile(`'shoal (` + verb + ` [^']+)'`).FindStringSubmatch(advice.Error())
	if match == nil {
		s.t.Fatalf("the error does not suggest %q: %v", verb, advice)
	}
	var out bytes.Buffer
	args := append([]string{"shoal", "--host", "unix://" + s.runner.recorder.socket}, strings.Fields(match[1])...)
	if code := (shoalcli.App{Build: testBuild}).Run(s.t.Context(), args, strings.NewReader(""), &out, &out); code != 0 {
		s.t.Fatalf("%s: exit code %d:\n%s", match[0], code, &out)
	}
	return out.String()
}

func TestAdviceAfterAFailureCanBePasted(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	const pauses = `services: {api: {image: "app:2", deploy: {update_config: {failure_action: pause}}}}`
	paused := s.pauseUpdate("api")
	s.follow(s.deploy(pauses, deploy.Options{}, nil), "stack rollback")
	paused()
	s.wantImages("api=app:1 migrate=app:1 web=app:1")

	result := s.begin(3, deploy.Options{Timeout: 300 * time.Millisecond})
	s.follow(result(), "stack cancel")
	s.wantImages("api=app:1 migrate=app:1 web=app:1")

	timedOut := s.begin(4, deploy.Options{Timeout: 300 * time.Millisecond})()
	s.addJobTask(swarm.TaskStateComplete)
	s.follow(timedOut, "stack watch")
	s.wantImages("api=app:4 migrate=app:4 web=app:4")
}
