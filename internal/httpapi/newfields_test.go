package httpapi

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
)

// TestSwap checks that clients with API version 1.52 or later set and read swap limits in spec fields. Older
// clients use labels instead, which they send back in updates.
func TestSwap(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	create := func(path, resources string) (int, string) {
		status, _, body := h.call("POST", path+"/services/create", `{"Name":"db","TaskTemplate":{"ContainerSpec":{"Image":"busybox"},"Resources":`+resources+`}}`)
		return status, body
	}
	const fields = `{"Limits":{"MemoryBytes":8388608},"SwapBytes":1048576,"MemorySwappiness":0}`
	if status, body := create("/v1.56", `{"SwapBytes":1048576}`); status != http.StatusBadRequest || !strings.Contains(body, "memory swap provided, but no memory-limit was set") {
		t.Errorf("swap without a limit for memory: %d %s", status, body)
	}
	if status, body := create("/v1.51", fields); status != http.StatusNotImplemented {
		t.Errorf("fields of a later version: %d %s", status, body)
	}
	if status, body := create("/v1.56", fields); status != http.StatusCreated {
		t.Fatalf("%d %s", status, body)
	}
	type service struct {
		Version struct{ Index uint64 }
		Spec    json.RawMessage
	}
	shown := func(path string) (labels map[string]string, swap, swappiness *int64, s service) {
		t.Helper()
		s = get[service](h, path+"/services/db")
		var spec struct {
			Labels       map[string]string
			TaskTemplate struct {
				Resources struct{ SwapBytes, MemorySwappiness *int64 }
			}
		}
		if err := json.Unmarshal(s.Spec, &spec); err != nil {
			t.Fatal(err)
		}
		return spec.Labels, spec.TaskTemplate.Resources.SwapBytes, spec.TaskTemplate.Resources.MemorySwappiness, s
	}
	asFields := func(why string) {
		t.Helper()
		labels, swap, swappiness, _ := shown("/v1.56")
		if len(labels) > 0 || swap == nil || *swap != 1<<20 || swappiness == nil || *swappiness != 0 {
			t.Errorf("%s, a new client sees labels %v, swap %v, swappiness %v", why, labels, swap, swappiness)
		}
	}
	asFields("at first")
	labels, swap, _, old := shown("/v1.41")
	if want := map[string]string{"shoal.memory-swap": "1048576", "shoal.memory-swappiness": "0"}; !cmp.Equal(labels, want) || swap != nil {
		t.Errorf("an older client sees labels %v, swap %v", labels, swap)
	}
	if status, _, body := h.call("POST", "/v1.41/services/db/update?version="+string(raw(old.Version.Index)), string(old.Spec)); status != http.StatusOK {
		t.Fatalf("%d %s", status, body)
	}
	asFields("after an older client's update")
}

// TestNameservers checks that a DNS server that is not an IP address is rejected, because a single such
// service would make service lists unreadable for newer clients. Invalid values stored by earlier releases
// are kept, but are not shown.
func TestNameservers(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	spec := `{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"busybox","DNSConfig":{"Nameservers":["192.0.2.1","dns.example"]}}}}`
	if status, _, body := h.call("POST", "/v1.41/services/create", spec); status != http.StatusBadRequest || !strings.Contains(body, `DNS server \"dns.example\" is not an IP address`) {
		t.Errorf("%d %s", status, body)
	}
	var stored swarm.Service
	if err := json.Unmarshal([]byte(spec), &stored.Spec); err != nil {
		t.Fatal(err)
	}
	for v, want := range map[version]string{{1, 51}: `["192.0.2.1","dns.example"]`, {1, 52}: `["192.0.2.1"]`} {
		text := string(raw(shownService(v, stored)))
		if !strings.Contains(text, `"Nameservers":`+want) {
			t.Errorf("%s: %s", v, text)
		}
		var back struct{ Spec newServiceSpec }
		if err := json.Unmarshal([]byte(text), &back); err != nil {
			t.Fatal(err)
		}
		sent := back.Spec.old()
		keepUnreadable(v, &sent, stored.Spec)
		if diff := cmp.Diff(stored.Spec, sent); diff != "" {
			t.Errorf("%s: an update without changes changes\n%s", v, diff)
		}
	}
}
