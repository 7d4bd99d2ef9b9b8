package membership

import (
	"testing"

	"github.com/containerd/errdefs"
)

func TestCheckRemoteAddr(t *testing.T) {
	for given, want := range map[string]string{
		"192.0.2.1":            "192.0.2.1:2377",
		"example.com:4000":     "example.com:4000",
		"2001:db8::1":          "[2001:db8::1]:2377",
		"[2001:db8::1]:4000":   "[2001:db8::1]:4000",
		"":                     "",
		":2377":                "",
		"192.0.2.1:":           "",
		"192.0.2.1:0":          "",
		"192.0.2.1:70000":      "",
		"https://example.com":  "",
		"tcp://192.0.2.1:2377": "",
	} {
		got, err := checkRemoteAddr(given)
		if got != want || errdefs.IsInvalidArgument(err) != (want == "") {
			t.Errorf("%q: %q, %v; want %q", given, got, err, want)
		}
	}
}
