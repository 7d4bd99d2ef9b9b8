package vm

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"time"
)

// shell is the client of the script guest/commands, which runs commands from the guest's second serial
// port. Unlike the network, a serial port still works when the guest's firewall rules are wrong.
type shell struct {
	conn  net.Conn
	lines *bufio.Reader
}

func newShell(conn net.Conn) *shell {
	return &shell{conn: conn, lines: bufio.NewReader(conn)}
}

func (s *shell) run(line string) (string, error) {
	if strings.Contains(line, "\n") {
		return "", fmt.Errorf("the command %q has more than one line", line)
	}
	if _, err := fmt.Fprintln(s.conn, line); err != nil {
		return "", fmt.Errorf("%s: %w", line, err)
	}
	out, err := s.answer()
	if err != nil {
		return out, fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return out, nil
}

// answer reads the output of one command.
func (s *shell) answer() (string, error) {
	if err := s.conn.SetReadDeadline(time.Now().Add(Timeout)); err != nil {
		return "", err
	}
	var out strings.Builder
	for {
		line, err := s.lines.ReadString('\n')
		if err != nil {
			// Close the connection, because a late answer would be taken for the answer to the next command.
			_ = s.conn.Close()
			return out.String() + line, err
		}
		code, last := strings.CutPrefix(strings.TrimSpace(line), "@@ ")
		if !last {
			out.WriteString(line)
			continue
		}
		if code != "0" {
			err = fmt.Errorf("exit code %s", code)
		}
		return strings.TrimSpace(out.String()), err
	}
}
