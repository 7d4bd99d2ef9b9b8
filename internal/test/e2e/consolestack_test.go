package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/chromium"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const blogProject = `services:
  web:
    image: ` + testbed.WebV1 + `
    init: true
    environment: {MIGRATION: "${MIGRATION}"}
    deploy:
      placement: {constraints: [node.role==manager]}
      labels: {shoal.http: blog.test, shoal.before: "${MIGRATION}"}
  db:
    image: ` + testbed.WebV1 + `
    volumes: ["data:/data"]
volumes:
  data:
    labels: {shoal.copies: "2", shoal.copies.every: 5s}
`

// followStack watches a project that is deployed from the command line, and cancels a deployment during its migration.
func followStack(t *testing.T, v *viewer, manager *testbed.Host) {
	folder := testbed.NewProject(t, manager, "blog")
	folder.Write("compose.yaml", blogProject)
	testbed.Must(t, folder.Shoal("env", "set", "MIGRATION=echo migrated"))
	testbed.Must(t, folder.Shoal("up"))
	v.open("stacks/blog")
	v.sees("blog.test", "blog_data", "MIGRATION", "succeeded")

	deployed := make(chan testbed.Result, 1)
	go func() { deployed <- folder.Shoal("env", "set", "MIGRATION=sleep 600") }()
	v.sees("Cancel deployment", "Updating service blog_web")
	v.usable("stacks/blog")
	v.open("services/blog_web")
	v.sees("Migrations and one-off commands")
	v.open("stacks/blog")
	v.click("#deploying form[action='do/cancel-deployment'] button")
	v.click("#confirm button")
	v.sees("Last deployment", "canceled")
	if r := <-deployed; r.Code != 1 {
		t.Errorf("the canceled command exits with %d, want 1: %s", r.Code, r.Stderr)
	}

	testbed.Must(t, folder.Shoal("env", "set", "MIGRATION=echo migrated again"))
	v.open("stacks/blog")
	v.sees("Releases")
	if text := v.text(); strings.Contains(text, "Last deployment") {
		t.Errorf("the page shows the output of an earlier deployment:\n%s", text)
	}
}

// failOverInBrowser loses the node with the data of followStack, and accepts the offered failover on a phone.
func failOverInBrowser(t *testing.T, v *viewer, manager, home *testbed.Host) {
	testbed.Must(t, manager.Shoal("volume", "move", "blog_data", home.Name))
	if err := os.WriteFile(volumeFile(home, "blog_data", "post"), []byte("hello"), 0o600); err != nil {
		t.Fatal(err)
	}
	written := time.Now()
	volumeIs(t, manager, "blog_data", func(s api.VolumeStatus) bool { return len(s.Copies) == 1 && s.Copies[0].At.After(written) })
	if err := home.LinkDown(); err != nil {
		t.Fatal(err)
	}
	do(t, home.Crash)
	for _, page := range []string{"", "services/blog_db", "stacks/blog"} {
		v.open(page)
		v.sees("A failover to h1 loses everything written after", "there is no automatic failover")
	}
	v.usable("stacks/blog")
	v.do(chromium.Phone.Set)
	v.click("#failover-blog_data button")
	v.sees("Fail over blog_data to h1?", "Service blog_db starts on h1")
	v.click("#confirmation button")
	v.sees("The failover finished")
	v.open("services/blog_db")
	v.sees("1 of 1 tasks running")
	if got, err := os.ReadFile(volumeFile(manager, "blog_data", "post")); err != nil || string(got) != "hello" {
		t.Errorf("after the failover, the volume has %q: %v", got, err)
	}
}
