package e2e

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"shoal/internal/test/testbed"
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

// releasedWithoutPreviews is the commit of the last shoal version that supports neither stack releases nor
// preview environments.
const releasedWithoutPreviews = "51ccca41d678ff2768f9f21e56f0a7bcd2717e3c"

// TestReleasesUnderFaults makes a manager running shoal version 0.2.0 join and lead a cluster that has a
// history of stack releases. After that manager is upgraded, a token scoped to the stack deploys a preview
// environment. The preview environment must expire even though the leader fails.
func TestReleasesUnderFaults(t *testing.T) {
	if rounds(t, 0) == 0 {
		t.Skip("two minutes, with release 0.2.0: set " + soakEnv)
	}
	before, now := buildCommit(t, releasedWithoutPreviews), testbed.Binary(t)
	bed := testbed.Start(t, 3)
	h, old := bed.Host(0), bed.Host(2)
	u := &upgrade{hosts: bed.Hosts(), managers: bed.Hosts()}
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

	do(t, old.StopShoal)
	old.Install(before)
	do(t, startShoal(old))
	// The join order matters. A leader that stops transfers leadership to the manager that joined first,
	// among the managers that are equally up to date.
	join(t, h, old, "manager")
	join(t, h, bed.Host(1), "manager")
	everybodyVotes(t, bed.Hosts())
	with("CRASH_AFTER=100ms")
	contains(t, s.deploy(t, 2, "stack.yml", "shop"), "Release 3 of stack shop: rolled back")
	contains(t, s.deploy(t, 1, "stack.yml", "shop", "--preview", "a"), "manager h3 runs an older version")
	contains(t, testbed.Must(t, h.Shoal("stack", "rollback", "shop")), "to release 2", "nothing to change")

	for i := 0; leaderAmong(t, bed.Hosts()) != old; i++ {
		if i == 20 {
			t.Fatal("release 0.2.0 never led")
		}
		u.restart(t, now, leaderAmong(t, bed.Hosts()))
	}
	if got := testbed.Must(t, h.Shoal("config", "ls", "-q")); got != "" {
		t.Errorf("release 0.2.0 shows the configs %s", got)
	}
	with("VERSION=unrecorded")
	s.deploy(t, 0, "stack.yml", "shop")
	u.restart(t, now, old)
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
