package api

import (
	"slices"
	"testing"
	"time"
)

func TestFormerHomesKeepTheirHostnames(t *testing.T) {
	first := FormerHome{NodeID: "n1", Until: time.Unix(1, 0)}
	second := FormerHome{NodeID: "n1", Until: time.Unix(2, 0)}
	v := &Volume{Hostnames: []DataHostname{{Hostname: "a"}}}
	v.AddFormer(first)
	v.Hostnames = []DataHostname{{Hostname: "b"}}
	v.AddFormer(second)
	for h, want := range map[FormerHome]string{first: "a", second: "b"} {
		if got := v.HostnamesOf(h); !slices.Equal(got, []DataHostname{{Hostname: want}}) {
			t.Errorf("%+v has the hostnames %v, want %s", h, got, want)
		}
	}
	v.Former = []FormerHome{second}
	v.AddFormer(FormerHome{NodeID: "n2"})
	if got := v.HostnamesOf(first); got != nil {
		t.Errorf("the hostnames %v outlive their former home node", got)
	}
}
