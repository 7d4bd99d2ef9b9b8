package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/gitserver"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// BenchmarkGitPush measures the time from a webhook call until the first response from the newly deployed
// commit, on three nodes. The time includes building a small image.
func BenchmarkGitPush(b *testing.B) {
	bed := testbed.Start(b, 3, testbed.WithFlags("--api-addr", "tcp://0.0.0.0"))
	m, outside := bed.Host(0), bed.Client()
	testbed.Must(b, m.Shoal("swarm", "init"))
	token := strings.TrimSpace(testbed.Must(b, m.Shoal("swarm", "join-token", "--quiet", "worker")))
	for _, h := range bed.Hosts()[1:] {
		testbed.Must(b, h.Shoal("swarm", "join", "--token", token, m.IP.String()+":2377"))
	}
	l, err := outside.Listen("tcp", ":8000")
	if err != nil {
		b.Fatal(err)
	}
	repo := gitserver.New(b)
	address := "http://" + outside.IP.String() + ":8000" + repo.ServeHTTP(l)
	repo.Commit("first", "www/index.html", "first",
		"Dockerfile", "FROM "+testbed.WebV1+"\nCOPY www /www\nSTOPSIGNAL SIGKILL\n"+`CMD ["busybox", "httpd", "-f", "-h", "/www"]`,
		"compose.yml", `{services: {web: {build: ., ports: ["8080:80"], deploy: {replicas: 3, update_config: {order: start-first, monitor: 1s}}}}}`)
	testbed.Must(b, m.RunInput(b.Context(), strings.NewReader(gitserver.Token), m.ShoalBinary(), "secret", "create", "git", "-"))
	testbed.Must(b, m.Shoal("stack", "deploy", "--git", address, "--git-secret", "git", "--yes", "shop"))
	hook := testbed.Must(b, m.Shoal("hook", "create", "--stack", "shop", "--format", "{{.Address}}?token={{.Secret}}"))
	call := func(more string) {
		testbed.Must(b, outside.Run(b.Context(), "curl", "--fail", "--insecure", "-X", "POST", strings.Replace(strings.TrimSpace(hook), "MANAGER", m.IP.String(), 1)+more))
	}
	for b.Loop() {
		b.StopTimer()
		version := time.Now().String()
		repo.Commit("next", "www/index.html", version)
		b.StartTimer()
		call("")
		testbed.Eventually(b, patience, func() error {
			if got := outside.Run(b.Context(), "curl", "--max-time", "1", url(m, "8080")).Stdout; got != version {
				return fmt.Errorf("the answer is %q", got)
			}
			return nil
		})
		b.StopTimer()
		call("&wait")
		time.Sleep(3 * time.Second) // Wait out the pause between two runs of a webhook.
		b.StartTimer()
	}
}
