package command

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestSSHSkipsGreeting(t *testing.T) {
	read := func(text string) ([]byte, error) {
		return io.ReadAll(&sshOutput{out: iotest.OneByteReader(strings.NewReader(text)), exitCode: func() int { return 1 }})
	}
	const responses = "HTTP/1.1 200 OK\r\n\r\nbodyHTTP/1.1 101 UPGRADED\r\n\r\n"
	for _, greeting := range []string{"", "Welcome\n", "\x1b[0m", "site: HTTP/1.1 200 OK\n", strings.Repeat("x", 4090)} {
		if got, err := read(greeting + responses); err != nil || string(got) != responses {
			t.Errorf("after %.20q: %q, %v", greeting, got, err)
		}
	}
	for _, text := range []string{"Log in as admin.\n", strings.Repeat("admin", maxGreeting) + responses} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), "admin") {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}
