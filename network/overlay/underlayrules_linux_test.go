package overlay

import (
	"strings"
	"testing"
)

func TestUnderlayChanges(t *testing.T) {
	was, want := underlayRules(7000, 4789), underlayRules(2377, 4789)
	listing := "-P INPUT DROP\n-A INPUT -i shoalnet -p tcp -m tcp --dport 22 -j ACCEPT\n-A INPUT " + strings.Join(was, "\n-A INPUT ") + "\n"
	var got []string
	for _, c := range underlayChanges(listing, want) {
		got = append(got, c[0]+" "+c[5]+" "+c[9])
	}
	if s := strings.Join(got, ", "); s != "-D tcp 7000, -D udp 7000, -I tcp 2377, -I udp 2377" {
		t.Errorf("changes: %s", s)
	}
	if c := underlayChanges(listing, was); c != nil {
		t.Errorf("changes of rules that are in place: %v", c)
	}
}
