package tunnel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func connected(t *testing.T) (client, node *Stream) {
	a, b := net.Pipe()
	client, node = Client(a, a), Node(b, b)
	t.Cleanup(client.Close)
	t.Cleanup(node.Close)
	return client, node
}

func TestEcho(t *testing.T) {
	client, node := connected(t)
	var stderr bytes.Buffer
	client.Stderr = &stderr
	sent := bytes.Repeat([]byte("0123456"), Window*ChunkSize/2)
	go func() { _ = client.Send(bytes.NewReader(sent)) }()
	go func() {
		_, _ = io.WriteString(node.ErrorWriter(), "pulling")
		_ = node.Started()
		_ = node.Finish(3, node.Send(node))
	}()
	if err := client.AwaitStart(); err != nil || stderr.String() != "pulling" {
		t.Errorf("before the start: %q, %v", &stderr, err)
	}
	if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("got %d of %d bytes: %v", len(got), len(sent), err)
	}
	if code, err := client.Wait(); code != 3 || err != nil {
		t.Errorf("result: %d, %v", code, err)
	}
}

func TestLossIsNoticedWithAFullWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, node := connected(t)
		go func() { _ = client.Send(bytes.NewReader(make([]byte, 2*Window*ChunkSize))) }()
		synctest.Wait()
		client.Close()
		<-node.Done()
		if got, err := io.ReadAll(node); len(got) != Window*firstChunkSize || !errors.Is(err, ErrLost) {
			t.Errorf("got %d bytes and %v, want one window and ErrLost", len(got), err)
		}
	})
}

func TestPeerMustRespectTheWindow(t *testing.T) {
	var frames bytes.Buffer
	for range 2 * Window {
		_ = api.WriteFrame(&frames, api.FrameStdin, []byte("x"))
	}
	node := Node(io.NopCloser(&frames), io.Discard)
	<-node.Done()
	if _, err := node.Wait(); err == nil || !strings.Contains(err.Error(), "exceeded") {
		t.Errorf("got %v", err)
	}
}

// TestSenderFollowsTheAcknowledgments checks how much data is on its way to a peer that has stopped to acknowledge.
func TestSenderFollowsTheAcknowledgments(t *testing.T) {
	for name, c := range map[string]struct {
		acknowledgment []byte
		wantSize       int
	}{
		"a peer that names no size": {nil, 32 << 10},
		"a peer of this version":    {binary.BigEndian.AppendUint32(nil, ChunkSize), ChunkSize},
		"a peer that accepts more":  {binary.BigEndian.AppendUint32(nil, 1<<31), ChunkSize},
		"a peer that names zero":    {binary.BigEndian.AppendUint32(nil, 0), 32 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				own, peer := net.Pipe()
				client := Client(own, own)
				defer client.Close()
				go func() { _, _ = client.Write(make([]byte, 3*Window*ChunkSize)) }()
				sizes := make(chan int, 3*Window)
				go func() {
					for {
						_, payload, err := api.ReadFrame(peer)
						if err != nil {
							return
						}
						sizes <- len(payload)
					}
				}()
				for _, wantSize := range []int{32 << 10, c.wantSize} {
					synctest.Wait()
					if len(sizes) != Window {
						t.Fatalf("%d frames are unacknowledged, want %d", len(sizes), Window)
					}
					for range Window {
						if size := <-sizes; size != wantSize {
							t.Fatalf("a frame has %d bytes, want %d", size, wantSize)
						}
						_ = api.WriteFrame(peer, api.FrameTaken, c.acknowledgment)
					}
				}
			})
		})
	}
}

func TestReceiverNamesItsChunkSize(t *testing.T) {
	var frames, answer bytes.Buffer
	_ = api.WriteFrame(&frames, api.FrameStdin, make([]byte, ChunkSize))
	rest, open := io.Pipe()
	defer open.Close()
	node := Node(io.NopCloser(io.MultiReader(&frames, rest)), &answer)
	if _, err := io.ReadFull(node, make([]byte, ChunkSize)); err != nil {
		t.Fatal(err)
	}
	kind, payload, err := api.ReadFrame(&answer)
	if err != nil || kind != api.FrameTaken || !bytes.Equal(payload, binary.BigEndian.AppendUint32(nil, ChunkSize)) {
		t.Errorf("got frame %q with %v: %v", kind, payload, err)
	}
}
