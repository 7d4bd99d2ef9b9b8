package rangejson_test

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
)

// lists has one list of each type that can be written as ranges.
type lists struct {
	Configs []swarm.PortConfig
	Ports   []api.Port
	Sockets []api.SocketPort
	Numbers []uint16
}

func (l *lists) add(protocol string, target, published uint16, hostIPs ...netip.Addr) {
	l.Configs = append(l.Configs, swarm.PortConfig{
		Protocol: swarm.PortConfigProtocol(protocol), TargetPort: uint32(target), PublishedPort: uint32(published),
	})
	l.Ports = append(l.Ports, api.Port{Protocol: protocol, Target: target, Published: published, HostIPs: hostIPs})
	l.Sockets = append(l.Sockets, api.SocketPort{Protocol: protocol, Number: target})
	l.Numbers = append(l.Numbers, max(target, published))
}

// roundTrip checks that a value is read as it was written, and returns its JSON.
func roundTrip(t rapid.TB, want lists) []byte {
	t.Helper()
	text, err := rangejson.Marshal(&want)
	if err != nil {
		t.Fatal(err)
	}
	var got lists
	if err := rangejson.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("read other ports than were written, from %s", text)
	}
	return text
}

func TestARangeIsOneItem(t *testing.T) {
	ranges := map[string]func(l *lists, port uint16){
		"10000-20000:10000-20000": func(l *lists, port uint16) { l.add("udp", port, port) },
		"numbers of the cluster":  func(l *lists, port uint16) { l.add("udp", port, 0) },
		"on one IP address":       func(l *lists, port uint16) { l.add("udp", port, port, netip.IPv6Loopback()) },
		"with two protocols": func(l *lists, port uint16) {
			l.add("tcp", port, port)
			l.add("udp", port, port)
		},
	}
	for name, add := range ranges {
		var l lists
		l.add("tcp", 80, 8080)
		for port := uint16(10000); port <= 20000; port++ {
			add(&l, port)
		}
		text := roundTrip(t, l)
		if len(text) > 1500 {
			t.Errorf("%s takes %d bytes", name, len(text))
		}
		if err := json.Unmarshal(text, new(lists)); err == nil {
			t.Errorf("%s: a reader that does not know ranges has no error", name)
		}
	}
}

func TestAnyListKeepsItsItemsAndTheirOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var l lists
		for range rapid.IntRange(0, 6).Draw(t, "parts") {
			target, published := rapid.Uint16().Draw(t, "target"), rapid.Uint16().Draw(t, "published")
			targetStep, publishedStep := rapid.Uint16Max(2).Draw(t, "target step"), rapid.Uint16Max(2).Draw(t, "published step")
			protocols := rapid.SliceOfN(rapid.SampledFrom([]string{"tcp", "udp", "sctp"}), 1, 4).Draw(t, "protocols")
			for i := range rapid.Uint16Max(40).Draw(t, "count") {
				for _, protocol := range protocols {
					l.add(protocol, target+i*targetStep, published+i*publishedStep)
				}
			}
		}
		roundTrip(t, l)
	})
}

func TestAppendWritesRangesOnlyAboveTheLimit(t *testing.T) {
	var l lists
	for port := uint16(1); port <= 100; port++ {
		l.add("tcp", port, port)
	}
	for limit, wantsRanges := range map[int]bool{1 << 20: false, 1 << 10: true} {
		text, err := rangejson.Append([]byte("before"), &l, limit)
		rest, keepsStart := strings.CutPrefix(string(text), "before")
		var got lists
		if err != nil || !keepsStart || rangejson.Unmarshal([]byte(rest), &got) != nil || !reflect.DeepEqual(got, l) {
			t.Fatalf("limit %d: %s, %v", limit, text, err)
		}
		if strings.Contains(rest, "Ranges") != wantsRanges {
			t.Errorf("limit %d: %s", limit, rest)
		}
	}
}

func TestInvalidRangesAreRefused(t *testing.T) {
	for _, ranges := range []string{
		`{"First":[],"Count":5}`,
		`{"First":[1,2],"Count":1}`,
		`{"First":[1,2,3,4],"Count":8}`,
		`{"First":[1],"Count":1000000000}`,
		`{"First":[1],"Count":100000},{"First":[1],"Count":100000}`,
	} {
		err := rangejson.Unmarshal([]byte(`{"Numbers":{"Ranges":[`+ranges+`]}}`), new(lists))
		if err == nil || !strings.Contains(err.Error(), "invalid range") {
			t.Errorf("%s: %v", ranges, err)
		}
	}
}
