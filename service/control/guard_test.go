package control_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestRequestsAreGuarded checks that API operations change the cluster state through Control.Update, which
// checks the caller's permissions. Only the background work of managers may write to the store directly.
func TestRequestsAreGuarded(t *testing.T) {
	managers := map[string]string{
		"service/nodes/clusterapi/rotation.go":       "the next step of a new root",
		"service/nodes/clusterapi/underlaymove.go":   "the next step of a move to WireGuard that was allowed",
		"service/networks/networkapi/guests.go":      "a container that could not be attached",
		"service/networks/networkapi/restoreipv6.go": "what a leader with an earlier release has dropped",
		"service/policy/admission/verdicts.go":       "facts that nothing needs any more",
		"service/secrets/content.go":                 "project files of 0.4.0, whose data stays the same",
		"service/secrets/filegc.go":                  "data that nothing needs any more",
		"service/secrets/files.go":                   "chunks, which nobody sees before their secret exists",
		"service/networks/routeapi/health.go":        "the errors of routes that the nodes have counted",
		"service/rollout/serviceapi/check.go":        "a cluster that exists only for a check",
		"service/rollout/serviceapi/follow.go":       "why a service cannot follow its image",
		"service/rollout/serviceapi/run.go":          "the start, lease and end of a command that was allowed",
		"service/nodes/alert/receivers.go":           "refused recipients that have accepted a test message, which requires the admin role",
		"service/nodes/alert/watch.go":               "the messages of receivers",
	}
	found := 0
	for _, dir := range []string{"service/nodes/clusterapi", "service/networks/networkapi", "service/policy/admission", "service/secrets", "service/rollout/serviceapi", "service/volumes/volumeapi", "service/nodes/alert", "service/networks/routeapi", "internal/httpapi"} {
		files, err := filepath.Glob("../../" + dir + "/*.go")
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %d files, %v", dir, len(files), err)
		}
		for _, path := range files {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			name := strings.TrimPrefix(path, "../../")
			if strings.HasSuffix(name, "_test.go") || !strings.Contains(string(text), "Store.Update(") {
				continue
			}
			found++
			if managers[name] == "" {
				t.Errorf("%s writes to the store without a check of rights: use Control.Update", name)
			}
		}
	}
	if found != len(managers) {
		t.Errorf("%d files write to the store, %d are listed", found, len(managers))
	}
}
