package e2e

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// releasedStack is a stack with an image that is in no registry, and with names that a preview environment
// must not share with the stack.
const releasedStack = `
x-quick: &quick
  image: shop:latest
  stop_grace_period: 100ms
  networks: [shared]
services:
  db:
    <<: *quick
    secrets: [password]
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 200ms}}
  web:
    <<: *quick
    depends_on: [db]
    ports: ["8080:80"]
    deploy:
      update_config: {monitor: 200ms}
      labels: {shoal.http: shop.example.com, shoal.http.tls: "off", shoal.http.port: "80"}
  SIDE:
    <<: *quick
    volumes: ["cache:/cache"]
    deploy: {mode: global, update_config: {monitor: 200ms}}
networks:
  shared: {external: true}
volumes:
  data: {name: shop-data}
  cache:
secrets:
  password: {file: ./password, name: shop-password}
`

// TestReleases rolls back a deployment, including its image and secret, and runs a preview environment next
// to the stack until the preview expires.
func TestReleases(t *testing.T) {
	t.Parallel()
	h, client := node(t)
	s := stack{dir: t.TempDir(), m: h}
	shoal := func(args string) string { return testbed.Must(t, h.Shoal(strings.Fields(args)...)) }
	shoal("network create -d overlay shared")
	deploy := func(image, password, side string, more ...string) string {
		s.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nENV VERSION="+image+"\n")
		testbed.Must(t, h.Docker("build", "-q", "-t", "shop:latest", s.dir))
		s.write(t, "password", password)
		s.write(t, "stack.yml", strings.Replace(releasedStack, "SIDE", side, 1))
		return s.deploy(t, 0, "stack.yml", "shop", more...)
	}
	version := func() string {
		for _, a := range served(t, client, url(h, "8080"), 1) {
			return a.Version
		}
		return ""
	}
	contains(t, deploy("one", "first", "old"), "Release 1 of stack shop: succeeded")
	contains(t, deploy("two", "second", "new", "--prune"), "Release 2 of stack shop: succeeded")
	if got := version(); got != "two" {
		t.Fatalf("the second release runs version %s", got)
	}

	out := shoal("stack rollback shop")
	contains(t, out, "Removing service shop_new", "Returning secret shop-password to version 1", "Creating service shop_old",
		"Service shop_web waits for shop_db", "Release 3 of stack shop: succeeded")
	if got, password := version(), shoal("exec shop_db.1 cat /run/secrets/password"); got != "one" || password != "first" {
		t.Errorf("after the rollback, %s runs with the password %q", got, password)
	}
	contains(t, shoal("stack history --no-trunc shop"), "rollback to 1", "+new", "-old", "web: another build of shop:latest", "secret shop-password: version 2")

	contains(t, deploy("two", "preview", "new", "--preview", "pr-42", "--allow", "public"), "Its hosts: pr-42.shop.example.com")
	b := browser(t, client, h, nil, false)
	for _, c := range []struct{ host, stack, version string }{{"shop.example.com", "shop", "one"}, {"pr-42.shop.example.com", "shop--pr-42", "two"}} {
		testbed.Eventually(t, patience, func() error {
			resp, err := b.Get("http://" + c.host + "/")
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if text, _ := io.ReadAll(resp.Body); !strings.Contains(string(text), "version: "+c.version) {
				return fmt.Errorf("%s answers %s", c.host, text)
			}
			return nil
		})
		// The stack and its preview environment share a network, and each must resolve "db" to its own
		// database service.
		contains(t, shoal("exec "+c.stack+"_web.1 webapp get http://db/"), `"version":"`+c.version+`"`)
	}
	contains(t, testbed.Must(t, h.Docker("volume", "ls")), "shop--pr-42_-shop-data", "shop--pr-42_cache")

	s.deploy(t, 0, "stack.yml", "shop", "--preview", "pr-42", "--ttl", "2s", "--detach")
	awaitPreviewRemoved := func(run func(...string) testbed.Result, kind string) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			if left := testbed.Must(t, run(kind, "ls")); strings.Contains(left, "pr-42") {
				return errors.New(left)
			}
			return nil
		})
	}
	for _, kind := range []string{"service", "secret", "network", "quota"} {
		awaitPreviewRemoved(h.Shoal, kind)
	}
	awaitPreviewRemoved(h.Docker, "volume")
	contains(t, testbed.Must(t, h.Docker("volume", "ls")), "shop-data", "shop_cache")
	shoal("stack rm shop")
	refused(t, h.Shoal("stack", "history", "shop"), "stack shop has no releases")

	t.Run("migrations", func(t *testing.T) { migrationsRunOnce(t, h) })
}
