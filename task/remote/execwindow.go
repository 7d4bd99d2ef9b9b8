package remote

import (
	"encoding/binary"
	"io"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// execWindow is the number of bytes of input that the leader sends before the node has acknowledged them. It must stay below
// the 4 MiB that HTTP/2 lets the leader send. While net/http cannot send a stream's data, it does not let the node send more
// output either, so a command that writes before it reads on would wait forever.
const execWindow = 3 << 20

// windowedExec is the leader's end of a command's stream. It takes the node's acknowledgments out of the frames, and holds
// back the input while the window is full.
type windowedExec struct {
	node   io.ReadWriteCloser
	frame  api.FrameBuffer
	unread []byte

	mu      sync.Mutex
	changed *sync.Cond
	unacked int64
	// isLimited is set by the first acknowledgment, because an older node sends none.
	isLimited bool
	hasEnded  bool
}

func newWindowedExec(node io.ReadWriteCloser) *windowedExec {
	x := &windowedExec{node: node}
	x.changed = sync.NewCond(&x.mu)
	return x
}

func (x *windowedExec) Read(p []byte) (int, error) {
	for len(x.unread) == 0 {
		kind, payload, err := x.frame.ReadFrame(x.node)
		switch {
		case err != nil:
			x.end()
			return 0, err
		case kind != api.FrameTaken:
			x.unread = x.frame.Bytes()
		case len(payload) == 4:
			x.release(binary.BigEndian.Uint32(payload))
		}
	}
	n := copy(p, x.unread)
	x.unread = x.unread[n:]
	return n, nil
}

func (x *windowedExec) Write(p []byte) (int, error) {
	x.mu.Lock()
	for x.isLimited && x.unacked >= execWindow && !x.hasEnded {
		x.changed.Wait()
	}
	x.unacked += int64(len(p))
	x.mu.Unlock()
	return x.node.Write(p)
}

func (x *windowedExec) Close() error {
	err := x.node.Close()
	x.end()
	return err
}

func (x *windowedExec) release(size uint32) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.isLimited = true
	x.unacked -= int64(size)
	x.changed.Broadcast()
}

func (x *windowedExec) end() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.hasEnded = true
	x.changed.Broadcast()
}

// acknowledge tells the leader that the node has consumed a number of bytes of a command's stream.
func acknowledge(leader io.Writer, size int) {
	// The reader of the stream detects a broken stream.
	_ = api.WriteFrame(leader, api.FrameTaken, binary.BigEndian.AppendUint32(nil, uint32(size)))
}
