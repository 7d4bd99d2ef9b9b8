package webapp

import (
	"testing"

	"shoal/network/netkit/nettest"
)

func TestMain(m *testing.M) {
	nettest.IsolatePorts()
	m.Run()
}
