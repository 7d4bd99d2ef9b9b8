package acme

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestPreviewsLeaveTheReserve lets previews order as fast as they may, and follows the CA's token bucket.
func TestPreviewsLeaveTheReserve(t *testing.T) {
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	var issued []time.Time
	for now := start; len(issued) < 200; {
		now = later(now, previewsMayOrder(issued))
		issued = append(issued, now)
		left := domainQuota - len(issued) + int(now.Sub(start)/quotaRefill)
		if left < quotaReserve || now != start && left > quotaReserve {
			t.Fatalf("certificate %d after %s leaves %d", len(issued), now.Sub(start), left)
		}
	}
}

func TestOnlyNewPreviewsWaitForTheQuota(t *testing.T) {
	const waiting = "new.preview.shoal.co.uk"
	var settings Settings
	wanted := map[string]Wanted{
		waiting:                  {Preview: true},
		"0.preview.shoal.co.uk":  {Preview: true}, // Its certificate is renewed.
		"www.shoal.co.uk":        {},
		"pr.preview.other.co.uk": {Preview: true},
	}
	m := New(Config{
		Store: store.New(), Log: zap.NewNop(),
		Wanted: func() map[string]Wanted { return wanted }, Settings: func() Settings { return settings },
	})
	m.begin(settings)
	for i := range domainQuota - quotaReserve {
		key := certmagic.StorageKeys.SiteCert(settings.key(), fmt.Sprint(i, ".preview.shoal.co.uk"))
		if err := m.storage.Store(t.Context(), key, []byte("expired")); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range m.due() {
		if waits := time.Until(p.order) > time.Hour; waits != (p.name == waiting) {
			t.Errorf("%s is ordered at %s", p.name, p.order)
		}
	}
	if s := status(t, m, waiting); !strings.Contains(s.Problem, "dns-provider set --wildcard preview.shoal.co.uk delegation") {
		t.Errorf("the problem is %q", s.Problem)
	}
	m.now = func() time.Time { return time.Now().Add(quotaRefill) }
	if s := status(t, m, waiting); !strings.Contains(s.Problem, "is being ordered") || !s.IsPending {
		t.Errorf("after the refill, the problem is %q", s.Problem)
	}
}
