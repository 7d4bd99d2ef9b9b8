package nodeadd

import "testing"

func TestParseDestination(t *testing.T) {
	for text, want := range map[string]string{
		"web_1":                    "web_1",
		"ssh://root@h1:2222":       "root@h1:2222",
		"root@2001:db8::1":         "root@[2001:db8::1]",
		"[2001:db8::1]:22":         "[2001:db8::1]:22",
		"ann@example.org@10.0.0.1": "ann%40example.org@10.0.0.1",
	} {
		if d, err := parseDestination(text); err != nil || d.daemonURL() != "ssh://"+want+"/run/shoal.sock" {
			t.Errorf("%s: got %s, %v", text, d.daemonURL(), err)
		}
	}
	for _, text := range []string{"", "@h1", "root@", "-v", "-v@h1", "h1:0", "h1:70000", "h1/run", "a b", "a;b", "a:b@h1", "tcp://h1"} {
		if d, err := parseDestination(text); err == nil {
			t.Errorf("%q was accepted as %#v", text, d)
		}
	}
}
