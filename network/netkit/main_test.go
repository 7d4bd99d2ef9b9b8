//go:build linux

package netkit_test

import (
	"testing"

	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

func TestMain(m *testing.M) { nettest.Main(m) }
