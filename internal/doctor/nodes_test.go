package doctor

import (
	"strings"
	"testing"
	"time"
)

func TestNodeWarnings(t *testing.T) {
	var f findings
	f.nodes([]Node{
		{Name: "n1", Ready: true},
		{Name: "n2", Ready: true, Flapping: true},
		{Name: "n3", Ready: true, Duplicate: "the machine at 192.0.2.4 has the same identity"},
	}, time.Now())
	if len(f) != 2 || Failed(f) {
		t.Fatalf("%+v", f)
	}
	if f[0].Subject != "n2" || !strings.Contains(f[0].Text, "flapping") || f[1].Subject != "n3" || !strings.Contains(f[1].Text, "192.0.2.4") {
		t.Errorf("%+v", f)
	}
}
