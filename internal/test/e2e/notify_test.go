package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestAlerts checks that an alert that could not be delivered stays queued, even across a daemon restart.
func TestAlerts(t *testing.T) {
	t.Parallel()
	h, client := node(t)
	var mu sync.Mutex
	var texts []string
	accepts := true
	var hasRefused atomic.Bool
	l, err := client.Listen("tcp", ":8000")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		var m struct{ Subject, Text string }
		if !accepts || json.NewDecoder(r.Body).Decode(&m) != nil {
			hasRefused.Store(true)
			http.Error(w, "not now", http.StatusServiceUnavailable)
			return
		}
		texts, accepts = append(texts, m.Subject+"\n"+m.Text), len(texts) > 0
	})}
	go func() { _ = server.Serve(l) }()
	defer server.Close()

	testbed.Must(t, h.Shoal("notify", "add", "--title", "prod", "webhook", url(client, "8000")))
	testbed.Must(t, h.Shoal("service", "create", "--detach", "--no-resolve-image", "--restart-delay", "0s", "--name", "web", testbed.WebV1, "sh", "-c", "exit 3"))
	testbed.Eventually(t, patience, func() error { // The receiver is cheaper to poll than a command.
		if !hasRefused.Load() {
			return errors.New("no alert has reached the receiver")
		}
		return nil
	})
	shown(t, func() testbed.Result { return h.Shoal("notify", "ls") }, "1 waiting", "503 Service Unavailable")
	contains(t, h.Shoal("doctor").Stdout, "accepts no messages, and 1 messages are queued")
	do(t, h.KillShoal)
	mu.Lock()
	accepts = true
	mu.Unlock()
	do(t, startShoal(h))
	testbed.Eventually(t, patience, func() error {
		mu.Lock()
		defer mu.Unlock()
		all := strings.Join(texts, "\n")
		if missing(all, "prod: test", "prod: service web is failing repeatedly", "task: non-zero exit (3)", "shoal service logs web") != "" {
			return fmt.Errorf("the receiver has: %s", all)
		}
		return nil
	})
}
