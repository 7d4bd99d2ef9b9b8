package underlay

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.zx2c4.com/wireguard/conn"

	"github.com/shoal-cluster/shoal/network/underlay/paths"
)

// streamQueue is the maximum number of packets, or batches of packets, that are queued for a stream. Further
// packets are dropped, as on any link, so that the connections inside the tunnel detect the congestion.
const streamQueue = 64

// stream is a connection that carries packets to and from a peer. Each packet is prefixed with its two-byte length.
type stream struct {
	conn.StdNetEndpoint
	out chan []byte
}

type streamedPacket struct {
	from *stream
	data []byte
}

func (s *stream) send(packets [][]byte) {
	var framed []byte
	for _, p := range packets {
		framed = append(binary.BigEndian.AppendUint16(framed, uint16(len(p))), p...)
	}
	select {
	case s.out <- framed:
	default:
	}
}

// carry uses a connection as a path to a peer until the connection closes. in is the buffered reader for the
// connection.
func (b *bind) carry(id netip.AddrPort, c net.Conn, in *bufio.Reader) {
	s := &stream{conn.StdNetEndpoint{AddrPort: id}, make(chan []byte, streamQueue)}
	if !b.table.AddStream(time.Now(), s) {
		return
	}
	done := make(chan struct{})
	var writer sync.WaitGroup
	defer func() {
		b.table.RemoveStream(time.Now(), s)
		close(done)
		_ = c.Close() // Closing the connection interrupts a blocked write.
		writer.Wait()
	}()
	writer.Go(func() {
		for {
			select {
			case framed := <-s.out:
				if _, err := c.Write(framed); err != nil {
					return // If writing fails, the read loop fails too.
				}
			case <-done:
				return
			}
		}
	})
	for {
		var length uint16
		if binary.Read(in, binary.BigEndian, &length) != nil || length > paths.MaxPacket {
			return
		}
		data := make([]byte, length)
		if _, err := io.ReadFull(in, data); err != nil {
			return
		}
		closed := b.closed.Load()
		if closed == nil {
			continue
		}
		select {
		case b.streamed <- streamedPacket{s, data}:
		case <-*closed:
		}
	}
}
