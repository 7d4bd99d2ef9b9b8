package retryafter

import (
	"net/http"
	"testing"
	"time"
)

func TestDelay(t *testing.T) {
	now := time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		value, date string
		want        time.Duration
	}{
		{"", "", 0},
		{"120", "", 2 * time.Minute},
		{"-5", "", 0},
		{"soon", "", 0},
		{"99999999999999999999", "", 0},
		{"Sun, 01 Mar 2026 09:00:30 GMT", "", 30 * time.Second},
		{"Sun, 01 Mar 2026 08:00:00 GMT", "", 0},
		{"Sun, 01 Mar 2026 08:00:10 GMT", "Sun, 01 Mar 2026 08:00:00 GMT", 10 * time.Second},
	} {
		header := http.Header{"Retry-After": {c.value}, "Date": {c.date}}
		if got := Delay(header, now); got != c.want {
			t.Errorf("%q at %q: %s, want %s", c.value, c.date, got, c.want)
		}
	}
}
