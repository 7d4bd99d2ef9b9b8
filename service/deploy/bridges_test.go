package deploy

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
)

func TestOnlyUnusedBridgesAreReplaced(t *testing.T) {
	const file = "services: {web: {image: x, networks: [proxy]}}\nnetworks: {proxy: {external: true}}"
	for name, c := range map[string]struct {
		containers string
		options    map[string]string
		unattended bool
		replaced   bool
	}{
		"unused":      {containers: "[]", replaced: true},
		"in use":      {containers: `[{"Names":["/old"]}]`},
		"with an MTU": {containers: "[]", options: map[string]string{"com.docker.network.driver.mtu": "1300"}},
		"from git":    {containers: "[]", unattended: true},
	} {
		networks, err := json.Marshal([]network.Summary{{Name: "proxy", Scope: "local", Driver: "bridge", Options: c.options}})
		if err != nil {
			t.Fatal(err)
		}
		p := cannedLeader{"/containers/json": c.containers, "/networks": string(networks)}.submission(t, file)
		p.Unattended = c.unattended
		bridges, err := p.findBridges(t.Context())
		isExplained := err != nil && strings.Contains(err.Error(), "shoal network create -d overlay --attachable proxy")
		if isExplained == c.replaced || len(bridges) != 1 {
			t.Errorf("%s: %d bridges are found, and the error is %v", name, len(bridges), err)
		}
	}
}
