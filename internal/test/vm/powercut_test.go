//go:build vm

package vm

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// writes is the number of configs that are created right before the power cut.
const writes = 10

// powerCut kills the guest right after its API has acknowledged writes. After the next boot, it checks that
// every write is there, and that the cluster serves again without any command.
func (s *story) powerCut(t *testing.T) {
	want := map[string]string{}
	for i := 1; i <= writes; i++ {
		name, data := fmt.Sprintf("config%d", i), fmt.Sprintf("data of write %d", i)
		body, err := json.Marshal(swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name}, Data: []byte(data)})
		if err != nil {
			t.Fatal(err)
		}
		line := fmt.Sprintf("%s --json '%s' http://shoal/configs/create", curlAPI, body)
		if i == writes {
			// This file is older than the last write, but is never synced. Its loss proves that the power
			// cut would also have lost a write that shoal did not sync.
			line = "echo data >/var/lib/unsynced && " + line
		}
		s.must(t, line)
		want[name] = data
	}
	s.guest.CutPower()
	s.boot(t)

	if _, err := s.guest.Run("! grep data /var/lib/unsynced"); err != nil {
		t.Errorf("a file that was not synced survived the power cut, so this test proves nothing: %v", err)
	}
	var configs []swarm.Config
	eventually(t, func() error {
		list, err := s.guest.Run(curlAPI + " http://shoal/configs")
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(list), &configs)
	})
	got := map[string]string{}
	for _, config := range configs {
		got[config.Spec.Name] = string(config.Spec.Data)
	}
	for name, data := range want {
		if got[name] != data {
			t.Errorf("an acknowledged write is lost: config %s has the data %q, want %q", name, got[name], data)
		}
	}

	eventually(t, func() error { return s.serves(webURL, "v2") })
	s.checkTraffic(t)
}
