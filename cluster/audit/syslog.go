package audit

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	dialTime  = 10 * time.Second
	writeTime = 30 * time.Second
	// syslogDeliveryDelay is how long the connection to a syslog server must stay open after a message before the
	// message counts as delivered. The syslog protocol has no acknowledgments, and a server that stops loses
	// the data that it has not read yet.
	syslogDeliveryDelay = 5 * time.Second
)

// syslog is an audit log destination that speaks syslog. It sends RFC 5424 messages to remote servers. To the
// socket of a local syslog daemon it sends the C library's format, because local daemons accept no other
// format on that socket.
type syslog struct {
	conn  net.Conn
	local bool
	// stream is set if the connection is a byte stream, so messages need framing. Each message is prefixed
	// with its length (RFC 6587), or ends with a newline on a local socket.
	stream bool
	gone   chan struct{} // closed when the server closes the connection
}

func dialSyslog(ctx context.Context, network, addr string) (outlet, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	var conn net.Conn
	var err error
	local := network == "unix"
	switch network {
	case "tls":
		conn, err = new(tls.Dialer).DialContext(ctx, "tcp", addr)
	case "unix":
		network = "unixgram" // Try a datagram socket first, because /dev/log is a datagram socket on most systems.
		if conn, err = new(net.Dialer).DialContext(ctx, network, addr); err != nil {
			network = "unix"
			conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		}
	default:
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
	}
	if err != nil {
		return nil, err
	}
	s := &syslog{conn: conn, local: local, stream: network != "unixgram" && network != "udp", gone: make(chan struct{})}
	go func() {
		defer close(s.gone)
		_, _ = io.Copy(io.Discard, conn) // Syslog servers send nothing, so this read returns only when the connection is closed.
	}()
	return s, nil
}

func (s *syslog) write(_ context.Context, lines []Line) error {
	if err := s.conn.SetWriteDeadline(time.Now().Add(writeTime)); err != nil {
		return err
	}
	var out bytes.Buffer
	for _, l := range lines {
		text, err := message(l, s.local)
		if err != nil {
			return err
		}
		switch {
		case s.stream && s.local:
			out.WriteString(text + "\n")
			continue
		case s.stream:
			fmt.Fprintf(&out, "%d %s", len(text), text)
			continue
		}
		if _, err := s.conn.Write([]byte(text)); err != nil {
			return err
		}
	}
	if out.Len() == 0 {
		return nil
	}
	_, err := s.conn.Write(out.Bytes())
	return err
}

func (s *syslog) check() error {
	select {
	case <-s.gone:
		return errors.New("the syslog server closed the connection")
	default:
		return nil
	}
}

func (s *syslog) settles() time.Duration { return syslogDeliveryDelay }

func (s *syslog) close() {
	_ = s.conn.Close() // The error is ignored, because entries that were not delivered are sent again.
	<-s.gone
}

// These are the syslog priorities of audit log messages. 13 is the syslog facility "log audit".
const (
	priorityDone    = 13*8 + 5 // syslog severity "notice"
	priorityRefused = 13*8 + 4 // syslog severity "warning"
)

// message formats an audit log line as an RFC 5424 syslog message. If local is set, it uses the format of
// local programs instead, which has the time in this machine's time zone and no host name.
func message(l Line, local bool) (string, error) {
	var e api.AuditEntry
	if err := json.Unmarshal(l.JSON, &e); err != nil {
		return "", err
	}
	priority := priorityDone
	if e.Refused != "" {
		priority = priorityRefused
	}
	if local {
		return fmt.Sprintf("<%d>%s shoal: %s", priority, e.Time.Local().Format(time.Stamp), l.JSON), nil
	}
	host := strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '?'
		}
		return r
	}, cmp.Or(e.Node, "-"))
	return fmt.Sprintf("<%d>1 %s %.255s shoal - audit - %s", priority, e.Time.UTC().Format("2006-01-02T15:04:05.000000Z"), host, l.JSON), nil
}
