package e2e

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const faultyStack = `
version: "3.8"
services:
  web:
    image: ` + testbed.WebV1 + `
    stop_grace_period: 100ms
    environment: [SETTING]
    volumes: ["data:/data"]
    deploy:
      update_config: {monitor: 2s, failure_action: rollback}
      rollback_config: {monitor: 200ms}
volumes:
  data:
`

// TestReleasesUnderFaults rolls a stack back on three managers. Then a token scoped to the stack deploys a preview
// environment, which must expire even though the leader fails.
func TestReleasesUnderFaults(t *testing.T) {
	if rounds(t, 0) == 0 {
		t.Skip("two minutes: set " + soakEnv)
	}
	now := testbed.Binary(t)
	bed := testbed.Start(t, 3)
	h := bed.Host(0)
	testbed.Must(t, h.Shoal("swarm", "init"))
	testbed.Must(t, h.Shoal("swarm", "update", "--snapshot-interval", "10"))
	s := stack{dir: t.TempDir(), m: h}
	file := filepath.Join(s.dir, "stack.yml")
	with := func(setting string) {
		s.write(t, "stack.yml", strings.NewReplacer("SETTING", setting, "    volumes:", "    #").Replace(faultyStack))
	}
	history := func() testbed.Result { return h.Shoal("stack", "history", "shop") }

	with("VERSION=docker")
	testbed.Must(t, h.Docker("stack", "deploy", "--resolve-image", "never", "-c", file, "shop"))
	shown(t, history, "outside stack deploy", "socket root", "succeeded", "+web")
	with("VERSION=two")
	s.deploy(t, 0, "stack.yml", "shop")

	join(t, h, bed.Host(2), "manager")
	join(t, h, bed.Host(1), "manager")
	everybodyVotes(t, bed.Hosts())
	with("CRASH_AFTER=100ms")
	contains(t, s.deploy(t, 2, "stack.yml", "shop"), "Release 3 of stack shop: rolled back")
	contains(t, testbed.Must(t, h.Shoal("stack", "rollback", "shop")), "to release 2", "nothing to change")

	with("VERSION=four")
	s.deploy(t, 0, "stack.yml", "shop")
	shown(t, history, "\n4 ")

	secret := strings.TrimSpace(testbed.Must(t, h.Shoal("token", "create", "--role", "deploy", "--stack", "shop", "ci")))
	asToken := func(args ...string) string {
		env := []string{"env", "SHOAL_TOKEN=" + secret, now, "stack"}
		return testbed.Must(t, h.Run(t.Context(), append(env, args...)...))
	}
	contains(t, asToken("rollback", "--to", "1", "shop"), "Release 5 of stack shop: succeeded")
	s.write(t, "stack.yml", strings.Replace(faultyStack, "SETTING", "VERSION=preview", 1))
	preview := []string{"deploy", "--resolve-image", "never", "-c", file, "--preview", "a"}
	asToken(append(preview, "shop")...)
	contains(t, asToken("rm", "shop--a"), "Removing preview shop--a")
	asToken(append(preview, "--ttl", "10s", "shop")...)
	leader := leaderAmong(t, bed.Hosts())
	do(t, leader.KillShoal)
	do(t, startShoal(leader))
	testbed.Eventually(t, patience, func() error {
		quotas := h.Shoal("quota", "ls")
		left := quotas.Stdout
		for _, h := range bed.Hosts() {
			left += h.Docker("volume", "ls").Stdout + h.Docker("ps").Stdout
		}
		if strings.Contains(left, "shop--a") {
			return errors.New(left)
		}
		return quotas.Err()
	})
	contains(t, asToken("history", "shop"), "token ci", "rollback to 1")
}
