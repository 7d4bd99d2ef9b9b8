package tunnel

import (
	"bytes"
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
	sent := bytes.Repeat([]byte("0123456"), Window*ChunkSize)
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
		if got, err := io.ReadAll(node); len(got) != Window*ChunkSize || !errors.Is(err, ErrLost) {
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
