package routeapi

import (
	"net/netip"
	"strings"
	"testing"
)

func TestRightRecordHidesNoWrongOne(t *testing.T) {
	own := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	found := []netip.Addr{netip.MustParseAddr("::ffff:192.0.2.1"), netip.MustParseAddr("2001:db8::7"), netip.MustParseAddr("192.0.2.7")}
	if got := describeForeignRecords(found, own); !strings.HasSuffix(got, ": A 192.0.2.7, AAAA 2001:db8::7") {
		t.Errorf("with two wrong records: %q", got)
	}
	if got := describeForeignRecords(found[:1], own); got != "" {
		t.Errorf("with only the right record: %q", got)
	}
}
