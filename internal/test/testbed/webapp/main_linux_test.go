package webapp

import (
	"testing"

	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

func TestMain(m *testing.M) {
	nettest.IsolatePorts()
	m.Run()
}
