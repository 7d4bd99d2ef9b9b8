package netkit

import (
	"sync"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// TestTimeoutsAreQueuedConcurrently fails with "concurrent map writes" if the library's global map is not protected.
func TestTimeoutsAreQueuedConcurrently(*testing.T) {
	timeouts := Timeouts{Name: "test", TCP: expr.CtStatePolicyTimeout{expr.CtStateTCPCLOSE: 1}}
	var tables sync.WaitGroup
	for _, family := range []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6} {
		tables.Go(func() {
			for range 5000 {
				timeouts.queue(&nftables.Conn{}, &nftables.Table{Name: "test", Family: family})
			}
		})
	}
	tables.Wait()
}
