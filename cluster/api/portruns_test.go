package api_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPortRunsNameEachRangeOnce(t *testing.T) {
	ports := []swarm.PortConfig{
		{Protocol: "tcp", TargetPort: 9000, PublishedPort: 9000},
		{Protocol: "tcp", TargetPort: 9001, PublishedPort: 9001},
	}
	for port := uint32(10000); port <= 10020; port++ {
		ports = append(ports, swarm.PortConfig{Protocol: "tcp", TargetPort: port, PublishedPort: port})
		ports = append(ports, swarm.PortConfig{Protocol: "udp", TargetPort: port, PublishedPort: port})
	}
	for port := uint32(20000); port <= 20010; port++ {
		ports = append(ports, swarm.PortConfig{Protocol: "tcp", TargetPort: 80, PublishedPort: port})
	}
	bound, err := api.ParseHostIPs("127.0.0.1:10010-10020/udp")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range api.PortRuns(ports, bound) {
		got = append(got, r.Name()+" to "+r.TargetRange().String())
	}
	want := []string{
		"9000/tcp to 9000", "9001/tcp to 9001", "10000-10020/tcp to 10000-10020", "10000-10009/udp to 10000-10009",
		"127.0.0.1:10010-10020/udp to 10010-10020", "20000-20010/tcp to 80",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHostIPsOfRanges(t *testing.T) {
	entries := api.HostIPs{{Addr: netip.IPv6Loopback(), Port: 80, Protocol: "tcp"}, {Addr: netip.IPv6Loopback(), Port: 81, Protocol: "tcp"}}
	for port := uint16(100); port <= 200; port++ {
		entries = append(entries, api.HostIP{Addr: netip.IPv6Loopback(), Port: port, Protocol: "udp"})
	}
	const want = "[::1]:80,[::1]:81,[::1]:100-200/udp"
	label := entries.Joined().String()
	read, err := api.ParseHostIPs(label)
	if label != want || err != nil || !read.HasRange() {
		t.Fatalf("got %s and %v, want %s", label, err, want)
	}
	for port, isBound := range map[uint16]bool{99: false, 100: true, 150: true, 200: true, 201: false} {
		if got := read.Of("udp", port); (len(got) == 1) != isBound || len(read.Of("tcp", port)) > 0 {
			t.Errorf("port %d is bound to %v", port, got)
		}
	}
	for _, wrong := range []string{"127.0.0.1:200-100", "127.0.0.1:0-5", "127.0.0.1:1-70000", "127.0.0.1:", "host:1-2"} {
		if _, err := api.ParseHostIPs(wrong); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}
