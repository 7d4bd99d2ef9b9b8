package remote

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestExecInputWaitsForAcknowledgments(t *testing.T) {
	const piece = 1 << 10
	for name, c := range map[string]struct {
		acknowledged []int
		want         int64
	}{
		"an older node":             {nil, 2 * execWindow},
		"a command that is stalled": {[]int{0}, execWindow},
		"a command that has read":   {[]int{0, 5 * piece}, execWindow + 5*piece},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader, node := net.Pipe()
				x := newWindowedExec(leader)
				defer x.Close()
				var want bytes.Buffer
				_ = api.WriteFrame(&want, api.FrameStdout, []byte("output"))
				go func() {
					for _, size := range c.acknowledged {
						acknowledge(node, size)
					}
					_, _ = node.Write(want.Bytes())
					_, _ = io.Copy(io.Discard, node)
				}()
				got := make([]byte, want.Len())
				if _, err := io.ReadFull(x, got); err != nil || !bytes.Equal(got, want.Bytes()) {
					t.Errorf("the client got %q: %v", got, err)
				}
				var sent atomic.Int64
				go func() {
					for range 2 * execWindow / piece {
						n, _ := x.Write(make([]byte, piece))
						sent.Add(int64(n))
					}
				}()
				synctest.Wait()
				if sent.Load() != c.want {
					t.Errorf("the leader has sent %d bytes, want %d", sent.Load(), c.want)
				}
			})
		})
	}
}
